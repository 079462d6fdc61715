/* Channel 0: from the start to the open connection, and its end. */
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/protocols/rules/link_claim.h"
#include "router/cluster_identity.h"
#include "router/members.h"

static void tune_ok(struct amqp_session *s, const struct amqp_connection_tune *ok);
static enum rule_result open_vhost(struct amqp_session *s, const struct amqp_connection_open *open);

void session_handshake_send(struct amqp_session *s, const struct amqp_method *m)
{
    amqp_method_put(&s->conn.output, 0, m);
    s->conn.sent_frames++;
}

static enum rule_result run_method(struct amqp_session *s, const struct amqp_method *m)
{
    static const char *const names[] = {"pre_init", "starting", "tuning", "opening", "running"};
    struct amqp_method ok;
    switch (amqp_method_number(m)) {
    case AMQP_CONNECTION_START_OK:
        if (s->handshake != PHASE_START) break;
        return session_login_start(s, &m->connection_start_ok);
    case AMQP_CONNECTION_SECURE_OK:
        if (s->handshake != PHASE_START || !s->challenged) break;
        return session_login_secure(s, m->connection_secure_ok.response);
    case AMQP_CONNECTION_TUNE_OK:
        if (s->handshake != PHASE_TUNE) break;
        tune_ok(s, &m->connection_tune);
        return RULE_DONE;
    case AMQP_CONNECTION_OPEN:
        if (s->handshake != PHASE_OPEN) break;
        return open_vhost(s, &m->connection_open);
    case AMQP_CONNECTION_CLOSE:
        if (s->conn.phase != CONN_RUNNING) break;
        session_acks_leave(s, m->close.reply_code);
        ok = amqp_method_of(AMQP_CONNECTION_CLOSE_OK);
        session_leave(s, &ok, CONN_LEAVE_TIMEOUT_MS);
        return RULE_DONE;
    case AMQP_CONNECTION_UPDATE_SECRET:
        if (s->conn.phase != CONN_RUNNING) break;
        return session_login_again(s, m->connection_update_secret.new_secret);
    default:
        break;
    }
    session_fail(s, AMQP_CHANNEL_ERROR, "unexpected method in connection state %s", names[s->handshake]);
    return RULE_REFUSED;
}

bool session_handshake_method(struct amqp_session *s, const struct amqp_method *m)
{
    if (s->principal.waiting) return false;
    while (run_method(s, m) == RULE_WAIT)
        if (access_wait(&s->principal)) return false;
    access_finish(&s->principal);
    return true;
}

void session_handshake_send_start(struct amqp_session *s)
{
    static const char *const capabilities[] = {
        "publisher_confirms",           "exchange_exchange_bindings", "basic.nack",
        "consumer_cancel_notify",       "connection.blocked",         "consumer_priorities",
        "authentication_failure_close", "per_consumer_qos",           "direct_reply_to",
    };
    struct buf table = {0};
    size_t at = amqp_table_open_table(&table, "capabilities");
    for (size_t i = 0; i < sizeof capabilities / sizeof capabilities[0]; i++)
        amqp_table_put_bool(&table, capabilities[i], true);
    amqp_nested_close(&table, at);
    struct cluster_identity cluster;
    cluster_identity_read(s->backend->topology(s->backend->self), s->settings->cluster_name, &cluster);
    if (*cluster.id) amqp_table_put_string(&table, "cluster_id", slice_str(cluster.id));
    amqp_table_put_string(&table, "cluster_name", slice_str(cluster.name));
    amqp_table_put_string(&table, "copyright", slice_str("Copyright (c) the Warren authors"));
    amqp_table_put_string(&table, "information", slice_str("Warren, a highly available AMQP 0-9-1 broker"));
    amqp_table_put_string(&table, "platform", slice_str("C"));
    amqp_table_put_string(&table, "product", slice_str(s->settings->product));
    amqp_table_put_string(&table, "version", slice_str(s->settings->version));
    struct buf mechanisms = {0};
    struct slice mechanism;
    for (size_t cursor = 0; access_next_mechanism(&s->principal, &cursor, &mechanism);)
        buf_printf(&mechanisms, "%s%.*s", mechanisms.size ? " " : "", SLICE_ARG(mechanism));
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_START);
    m.connection_start = (struct amqp_connection_start){
        .version_major = 0,
        .version_minor = 9,
        .server_properties = buf_slice(&table),
        .mechanisms = buf_slice(&mechanisms),
        .locales = slice_str("en_US"),
    };
    session_handshake_send(s, &m);
    buf_close(&mechanisms);
    buf_close(&table);
}

/* False: the connection failed. */
static bool negotiate(struct amqp_session *s, const char *what, uint32_t least, uint32_t offered, uint32_t asked)
{
    bool low = asked && asked < least, high = offered && (!asked || asked > offered);
    if (!low && !high) return true;
    s->method_id = (uint16_t)AMQP_CONNECTION_TUNE;
    session_fail(s, AMQP_NOT_ALLOWED, "negotiated %s = %u%s is %s than the %s allowed value (%u)", what, asked,
                 asked ? "" : " (no limit)", low ? "lower" : "higher", low ? "minimum" : "maximum",
                 low ? least : offered);
    return false;
}

static void tune_ok(struct amqp_session *s, const struct amqp_connection_tune *ok)
{
    if (!negotiate(s, "frame_max", AMQP_FRAME_MIN, s->settings->frame_max, ok->frame_max)) return;
    if (!negotiate(s, "channel_max", 1, s->settings->channel_max, ok->channel_max)) return;
    s->frame_max = ok->frame_max;
    s->channel_max = ok->channel_max ? ok->channel_max : UINT16_MAX;
    s->heartbeat_s = ok->heartbeat;
    s->conn.beat_ms = s->heartbeat_s * UINT64_C(500);
    s->conn.silence_ms = s->heartbeat_s * UINT64_C(2000);
    s->handshake = PHASE_OPEN;
}

static enum rule_result open_vhost(struct amqp_session *s, const struct amqp_connection_open *open)
{
    struct refusal refusal;
    if (s->site_refusal) {
        session_fail(s, AMQP_CONNECTION_FORCED, "%s", s->site_refusal);
        return RULE_REFUSED;
    }
    if (link_claim_check_login(&s->principal, buf_slice(&s->client_properties), false, &refusal) != RULE_DONE) {
        session_fail(s, refusal.code, "%s", refusal_reason(&refusal));
        return RULE_REFUSED;
    }
    s->link_id = link_claim_id(&s->principal, buf_slice(&s->client_properties));
    s->offers_links = s->link_id && topology_level(access_topology(&s->principal));
    /* The extension needs the cluster's ID, which comes with the level. A node that has just started may lack both. */
    if (s->link_id && !s->offers_links && access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) return RULE_WAIT;
    enum rule_result result = access_open_connection(&s->principal, open->virtual_host, &refusal);
    if (result == RULE_REFUSED) session_fail(s, refusal.code, "%s", refusal_reason(&refusal));
    if (result != RULE_DONE) return result;
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_OPEN_OK);
    if (s->offers_links) m.connection_open_ok.known_hosts = slice_str(AMQP_LINK_EXTENSION);
    if (s->offers_links && link_claim_may_park(&s->principal) &&
        amqp_table_find(buf_slice(&s->client_properties), AMQP_LINK_PARKS, &(struct amqp_value){0}))
        m.connection_open_ok.known_hosts = slice_str(AMQP_LINK_EXTENSION_PARKING);
    session_handshake_send(s, &m);
    s->handshake = PHASE_OPENED;
    s->conn.phase = CONN_RUNNING;
    return RULE_DONE;
}
