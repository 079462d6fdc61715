/* From the protocol header through SASL to an open connection. */
#include "base/split.h"
#include "node/formats/amqp/link_extension.h"
#include "node/formats/amqp10/table.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/rules/link_claim.h"

/* RabbitMQ's own clients refuse a server below 4.0, and use direct reply-to and SQL filters only from 4.2. */
#define ANNOUNCED_VERSION "4.2.0"

enum { SECOND_MS = 1000, IDLE_TIMEOUT_MIN_MS = 1000, MECHANISMS_MAX = 16, DEFAULT_FRAME_MAX = 128 << 10 };

/* --- SASL --- */

static bool offers(const struct amqp10_connection *c, struct slice mechanism)
{
    if (slice_is(mechanism, "ANONYMOUS") && c->settings->anonymous_user) return true;
    /* The WebSocket listener may trust other authorities, whose certificates were never meant to name users. */
    if (slice_is(mechanism, "EXTERNAL") && c->conn.websocket) return false;
    return access_accepts_mechanism(&c->principal, mechanism) && !access_mechanism_has_challenge(mechanism);
}

static void send_mechanisms(struct amqp10_connection *c)
{
    static const char *const known[] = {"EXTERNAL", "PLAIN", "AMQPLAIN"};
    const char *names[MECHANISMS_MAX + 2];
    size_t count = 0;
    struct slice mechanism;
    for (size_t cursor = 0; count < MECHANISMS_MAX && access_next_mechanism(&c->principal, &cursor, &mechanism);)
        for (size_t i = 0; i < sizeof known / sizeof *known; i++)
            if (slice_is(mechanism, known[i]) && offers(c, mechanism)) names[count++] = known[i];
    if (c->principal.kind != PRINCIPAL_CLIENT) names[0] = "PLAIN", count = 1;
    if (c->settings->anonymous_user) names[count++] = "ANONYMOUS";
    names[count] = NULL;
    buf_clear(&c->scratch);
    amqp10_symbols_put(&c->scratch, names);
    amqp10_send(
        c, 0, &(struct amqp10_performative){.code = AMQP10_SASL_MECHANISMS, .sasl.mechanisms = buf_slice(&c->scratch)});
}

void amqp10_on_header(struct amqp10_connection *c, struct slice header)
{
    enum amqp10_layer expected = c->handshake == AMQP10_AWAITS_SASL_HEADER ? AMQP10_LAYER_SASL : AMQP10_LAYER_AMQP;
    size_t start = c->conn.output.size;
    amqp10_protocol_header_put(&c->conn.output, expected);
    conn_emit(&c->conn, start);
    if (amqp10_protocol_header_read(header) != (int)expected) {
        conn_drop(&c->conn, expected == AMQP10_LAYER_SASL ? "an AMQP 1.0 client must begin with SASL"
                                                          : "expected the AMQP 1.0 protocol header after SASL");
        return;
    }
    c->handshake++;
    if (expected == AMQP10_LAYER_SASL) send_mechanisms(c);
}

static enum amqp10_progress refuse_login(struct amqp10_connection *c, uint8_t outcome, const char *reason,
                                         uint32_t delay_ms)
{
    amqp10_frame_put(&c->conn.last_frame, 0,
                     &(struct amqp10_performative){.code = AMQP10_SASL_OUTCOME, .sasl.outcome = outcome});
    return amqp10_fail_after(c, (struct amqp10_fault){CONDITION_UNAUTHORIZED, reason}, delay_ms);
}

static enum amqp10_progress log_in(struct amqp10_connection *c, struct slice response)
{
    struct credentials credentials = {0};
    struct refusal refusal;
    uint32_t delay_ms;
    if (slice_is(buf_slice(&c->mechanism), "ANONYMOUS") && c->settings->anonymous_user) {
        credentials.user = slice_str(c->settings->anonymous_user);
        credentials.password = slice_str(c->settings->anonymous_password);
    } else if (!access_parse_response(&c->principal, buf_slice(&c->mechanism), response, &credentials)) {
        return refuse_login(c, AMQP10_SASL_AUTH, "login failed: the SASL response is malformed", 0);
    }
    enum rule_result result = access_login(&c->principal, &credentials, &delay_ms, &refusal);
    if (result == RULE_WAIT) return amqp10_wait(c);
    if (result == RULE_REFUSED)
        return refuse_login(c,
                            refusal.code == REFUSED_ACCESS && !refusal_is_undecided(&refusal) ? AMQP10_SASL_AUTH
                                                                                              : AMQP10_SASL_SYS_TEMP,
                            refusal_reason(&refusal), delay_ms);
    amqp10_send(c, 0, &(struct amqp10_performative){.code = AMQP10_SASL_OUTCOME, .sasl.outcome = AMQP10_SASL_OK});
    c->handshake = AMQP10_AWAITS_HEADER;
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_sasl(struct amqp10_connection *c, const struct amqp10_performative *performative)
{
    const struct amqp10_sasl *sasl = &performative->sasl;
    if (c->request.step || (c->mechanism.size && performative->code == AMQP10_SASL_RESPONSE))
        return log_in(c, sasl->data);
    if (c->mechanism.size || performative->code != AMQP10_SASL_INIT)
        return refuse_login(c, AMQP10_SASL_SYS, "login failed: unexpected frame during SASL", 0);
    if (!offers(c, sasl->mechanism))
        return refuse_login(c, AMQP10_SASL_AUTH, "login failed: the SASL mechanism is not supported", 0);
    buf_set(&c->mechanism, sasl->mechanism);
    if (sasl->data.data || !slice_is(sasl->mechanism, "PLAIN")) return amqp10_go_to(c, 1);
    /* RFC 4422, section 5: a client that has sent no initial response gets an empty challenge. */
    amqp10_send(c, 0, &(struct amqp10_performative){.code = AMQP10_SASL_CHALLENGE, .sasl.data = slice_str("")});
    return AMQP10_DONE;
}

/* --- Open --- */

enum { ENTER_VHOST = 1, FINISH_OPENING };

static uint32_t own_frame_max(const struct amqp10_connection *c)
{
    return c->principal.settings->frame_max ? c->principal.settings->frame_max : DEFAULT_FRAME_MAX;
}

static void put_properties(struct buf *out, const struct session_settings *settings, bool fails)
{
    const char *const pairs[][2] = {{"node", settings->node_name},
                                    {"cluster_name", settings->cluster_name},
                                    {"platform", "C"},
                                    {"product", settings->product},
                                    {"version", ANNOUNCED_VERSION}};
    size_t map = amqp10_open_map(out), count = sizeof pairs / sizeof *pairs;
    for (size_t i = 0; i < count; i++) {
        amqp10_put_symbol(out, slice_str(pairs[i][0]));
        amqp10_text_put(out, slice_str(pairs[i][1]));
    }
    if (fails) {
        amqp10_put_symbol(out, slice_str("amqp:connection-establishment-failed"));
        amqp10_put_boolean(out, true);
    }
    amqp10_close(out, map, (uint32_t)(2 * (count + fails)));
}

void amqp10_send_open(struct amqp10_connection *c, bool fails)
{
    const char *for_shovel = amqp10_shovel_id(c) ? AMQP_LINK_SIZE_CAPABILITY : NULL;
    const char *parking = for_shovel && link_claim_may_park(&c->principal) ? AMQP_LINK_PARKING_CAPABILITY : NULL;
    const char *const offered[] = {"LINK_PAIR_V1_0",           "ANONYMOUS-RELAY", "SHARED-SUBS", "DELAYED_DELIVERY",
                                   CAPABILITY_SOLE_CONNECTION, for_shovel,        parking,       NULL};
    const struct session_settings *settings = c->principal.settings;
    struct buf capabilities = {0}, properties = {0};
    amqp10_symbols_put(&capabilities, offered);
    put_properties(&properties, settings, fails);
    struct amqp10_performative p = {
        .code = AMQP10_OPEN,
        .open = {.container_id = slice_str(settings->node_name),
                 .max_frame_size = own_frame_max(c),
                 .channel_max = c->channel_max,
                 .idle_time_out = {settings->heartbeat_s != 0, settings->heartbeat_s * 500U},
                 .offered_capabilities = buf_slice(&capabilities),
                 .properties = buf_slice(&properties)}};
    amqp10_send(c, 0, &p);
    buf_close(&capabilities);
    buf_close(&properties);
}

static enum amqp10_progress enter_vhost(struct amqp10_connection *c, const struct amqp10_open *open)
{
    struct slice hostname = open->hostname;
    struct principal *p = &c->principal;
    struct slice vhost = split_prefix(&hostname, "vhost:") ? hostname : slice_str(c->settings->default_vhost);
    struct refusal refusal;
    if (vhost.size > TOPOLOGY_NAME_MAX)
        return amqp10_fail(c, FAULT(CONDITION_UNAUTHORIZED, "the vhost's name is too long"));
    bool is_anonymous = slice_is(buf_slice(&c->mechanism), "ANONYMOUS");
    enum rule_result result = link_claim_check_login(p, buf_slice(&c->client_properties), is_anonymous, &refusal);
    if (result == RULE_DONE) result = access_check_vhost(p, vhost, &refusal);
    if (result == RULE_WAIT) return amqp10_wait(c);
    if (result == RULE_REFUSED) return amqp10_fail(c, FAULT(CONDITION_UNAUTHORIZED, "%s", refusal_reason(&refusal)));
    if (!conn_count(&c->conn, c->settings->connections, c->settings->connection_max))
        return amqp10_fail(c,
                           FAULT(CONDITION_LIMIT_EXCEEDED, "connection refused: web_amqp.max_connections is reached"));
    result = access_open_connection(p, vhost, &refusal);
    if (result == RULE_WAIT) return amqp10_wait(c);
    if (result == RULE_REFUSED && amqp10_fail_if_fatal(c, &refusal)) return AMQP10_DONE;
    if (result == RULE_REFUSED) return amqp10_fail(c, FAULT(CONDITION_LIMIT_EXCEEDED, "%s", refusal_reason(&refusal)));
    amqp10_client_id_claim(c, open);
    return amqp10_go_to(c, FINISH_OPENING);
}

static enum amqp10_progress finish_opening(struct amqp10_connection *c)
{
    struct principal *p = &c->principal;
    struct refusal refusal;
    bool has_waited = c->claim; /* Its user or vhost may have been deleted meanwhile. */
    if (!amqp10_client_id_is_granted(c)) return AMQP10_DONE;
    if (has_waited && access_check_connection(p, c->conn.now_ms, &refusal) != RULE_DONE)
        return amqp10_fail(c, amqp10_fault_of(&refusal));
    amqp10_send_open(c, false);
    c->conn.beat_ms = c->client_idle_ms / 3;
    if (p->settings->heartbeat_s) c->conn.silence_ms = (p->settings->heartbeat_s + UINT64_C(1)) * SECOND_MS;
    c->conn.output_allowance = p->settings->output_high_water + c->client_frame_max; /* Deliveries stop there. */
    c->frame_max = own_frame_max(c);
    c->conn.phase = CONN_RUNNING;
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_open(struct amqp10_connection *c, const struct amqp10_open *open)
{
    uint32_t idle_ms = open->idle_time_out.value, last_channel = c->settings->session_max - 1;
    if (c->request.step) return c->request.step == ENTER_VHOST ? enter_vhost(c, open) : finish_opening(c);
    if (open->max_frame_size < AMQP10_FRAME_MAX_MIN)
        return amqp10_fail(
            c, FAULT("amqp:frame-size-too-small", "max-frame-size must be at least %d bytes", AMQP10_FRAME_MAX_MIN));
    if (idle_ms && idle_ms < IDLE_TIMEOUT_MIN_MS)
        return amqp10_fail(
            c, FAULT(CONDITION_NOT_ALLOWED, "idle-time-out must be 0 or at least %d ms", IDLE_TIMEOUT_MIN_MS));
    c->client_frame_max = open->max_frame_size < own_frame_max(c) ? open->max_frame_size : own_frame_max(c);
    c->client_idle_ms = idle_ms;
    c->channel_max = open->channel_max < last_channel ? open->channel_max : (uint16_t)last_channel;
    buf_set(&c->container, open->container_id);
    struct amqp10_value properties;
    struct reader r = reader_of(open->properties);
    if (amqp10_next(&r, &properties) && !amqp10_table_from_map(&c->client_properties, properties.bytes))
        buf_close(&c->client_properties);
    return amqp10_go_to(c, ENTER_VHOST);
}
