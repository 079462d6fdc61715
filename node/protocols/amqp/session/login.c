/* The AMQP 0-9-1 side of a login: connection.start-ok, secure-ok and update-secret. node/protocols/rules/access.h decides. */
#include "base/split.h"
#include "node/protocols/amqp/session/channel_internal.h"

static bool is_shovel(struct slice properties, struct slice name)
{
    struct slice product;
    return split_begins(name, "Shovel ") && amqp_table_find_string(properties, "product", &product) &&
           (slice_is(product, "RabbitMQ") || slice_is(product, "Warren"));
}

static void read_client_properties(struct amqp_session *s, struct slice properties)
{
    struct amqp_value capabilities;
    struct slice name;
    int64_t link_id;
    buf_set(&s->client_properties, properties);
    if (amqp_table_find_string(properties, "connection_name", &name)) buf_set(&s->connection_name, name);
    if (amqp_table_find_integer(properties, AMQP_LINK_ID, &link_id)) s->link_id = (uint64_t)link_id;
    s->is_foreign_shovel = !s->link_id && is_shovel(properties, buf_slice(&s->connection_name));
    if (!amqp_table_find(properties, "capabilities", &capabilities) || capabilities.type != 'F') return;
    amqp_table_find_bool(capabilities.bytes, "consumer_cancel_notify", &s->cancel_notify);
    amqp_table_find_bool(capabilities.bytes, "authentication_failure_close", &s->failure_close);
    amqp_table_find_bool(capabilities.bytes, "connection.blocked", &s->hears_blocked);
}

static void refuse(struct amqp_session *s, uint32_t delay_ms)
{
    const struct session_tls *tls = s->principal.tls;
    bool by_certificate = tls && slice_is(buf_slice(&s->mechanism), "EXTERNAL");
    char text[SESSION_TEXT_SIZE];
    int size = snprintf(
        text, sizeof text,
        "ACCESS_REFUSED - Login was refused using authentication mechanism %.*s. For details see the broker logfile.",
        SLICE_ARG(s->mechanism));
    if (s->failure_close) {
        struct amqp_method m = amqp_method_of(AMQP_CONNECTION_CLOSE);
        m.close = (struct amqp_close){AMQP_ACCESS_REFUSED, slice_str(text), 0, 0};
        amqp_method_put(&s->conn.last_frame, 0, &m);
    }
    if (by_certificate && *tls->no_user)
        snprintf(text + size, sizeof text - (size_t)size, " (%s)", tls->no_user); /* Only the log gets this. */
    conn_refuse(&s->conn, text, delay_ms);
}

static void send_tune(struct amqp_session *s)
{
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_TUNE);
    m.connection_tune = (struct amqp_connection_tune){
        .channel_max = s->settings->channel_max,
        .frame_max = s->settings->frame_max,
        .heartbeat = s->settings->heartbeat_s,
    };
    session_handshake_send(s, &m);
    s->handshake = PHASE_TUNE;
}

static enum rule_result log_in(struct amqp_session *s, const struct credentials *credentials)
{
    struct refusal refusal;
    uint32_t delay_ms;
    enum rule_result result = access_login(&s->principal, credentials, &delay_ms, &refusal);
    if (result == RULE_DONE) send_tune(s);
    if (result != RULE_REFUSED) return result;
    if (refusal.code == REFUSED_BY_SITE) {
        /* Clients take a close before connection.tune for a wrong password, so connection.open gets the refusal. */
        s->site_refusal = s->backend->refuses_clients(s->backend->self);
        CHECK(s->site_refusal);
        send_tune(s);
        return result;
    }
    refuse(s, delay_ms);
    return result;
}

static enum rule_result fail_response(struct amqp_session *s)
{
    session_fail(s, AMQP_SYNTAX_ERROR, "invalid response for the authentication mechanism %.*s",
                 SLICE_ARG(s->mechanism));
    return RULE_REFUSED;
}

static void send_challenge(struct amqp_session *s, struct slice user)
{
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_SECURE);
    m.connection_secure.challenge = slice_str("Please tell me your password");
    buf_set(&s->claimed_user, user);
    s->challenged = true;
    session_handshake_send(s, &m);
}

enum rule_result session_login_start(struct amqp_session *s, const struct amqp_connection_start_ok *ok)
{
    struct credentials credentials;
    if (s->challenged) {
        session_fail(s, AMQP_CHANNEL_ERROR, "unexpected method in connection state securing");
        return RULE_REFUSED;
    }
    read_client_properties(s, ok->client_properties);
    buf_set(&s->mechanism, ok->mechanism);
    if (!access_accepts_mechanism(&s->principal, ok->mechanism)) {
        session_fail(s, AMQP_COMMAND_INVALID, "unknown authentication mechanism '%.*s'", SLICE_ARG(ok->mechanism));
        return RULE_REFUSED;
    }
    if (access_mechanism_has_challenge(ok->mechanism)) {
        send_challenge(s, ok->response);
        return RULE_DONE;
    }
    if (!access_parse_response(&s->principal, ok->mechanism, ok->response, &credentials)) return fail_response(s);
    return log_in(s, &credentials);
}

enum rule_result session_login_secure(struct amqp_session *s, struct slice response)
{
    static const char prefix[] = "My password is ";
    size_t size = sizeof prefix - 1;
    if (!split_begins(response, prefix)) return fail_response(s);
    return log_in(s, &(struct credentials){.user = buf_slice(&s->claimed_user),
                                           .password = slice_of(response.data + size, response.size - size)});
}

/* Closing the channel requeues its deliveries and tells the client why, which basic.cancel could not. */
static void check_consumers(struct channel *ch, struct access_recheck *recheck)
{
    struct amqp_session *s = ch->session;
    const struct consumer *c;
    uint64_t id;
    for (size_t cursor = 0; (c = map_u64_next(&ch->consumers, &cursor, &id));) {
        const struct queue_record *queue = topology_queue_by_id(access_topology(&s->principal), c->queue);
        if (queue) access_recheck_read(recheck, RESOURCE_QUEUE, queue->name);
    }
    const struct refusal *refusal = access_recheck_take_refusal(recheck);
    if (!refusal) return;
    s->class_id = s->method_id = 0; /* No method has caused it. */
    channel_refuse(ch, refusal);
}

void session_list_consumers(void *session, struct access_recheck *recheck)
{
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(session, &at));)
        if (ch->state == CHANNEL_OPEN) check_consumers(ch, recheck);
}

/* As in RabbitMQ, the secret is ignored by backends whose credentials do not expire. */
enum rule_result session_login_again(struct amqp_session *s, struct slice secret)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    uint32_t delay_ms; /* A token cannot be guessed, so its refusal is not delayed. */
    enum rule_result result = RULE_DONE;
    if (access_has_token(p)) result = access_renew(p, &(struct credentials){.password = secret}, &delay_ms, &refusal);
    if (result == RULE_DONE) result = access_recheck(p, s->conn.now_ms, &refusal);
    if (rule_is_denied(result, &refusal)) {
        session_fail(s, AMQP_NOT_ALLOWED, "New secret was refused by one of the backends");
        return result;
    }
    if (result == RULE_WAIT) return result;
    struct amqp_method ok = amqp_method_of(AMQP_CONNECTION_UPDATE_SECRET_OK);
    session_handshake_send(s, &ok);
    return RULE_DONE;
}
