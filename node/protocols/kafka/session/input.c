/* From the client's frames to the handlers. As in Kafka, a request that cannot be decoded closes the connection. */
#include <stdio.h>

#include "node/protocols/kafka/session/brokers.h"
#include "node/protocols/kafka/session/core.h"

enum { REASON_SIZE = 128 };

static kafka_handler *find_handler(int16_t key, enum kafka_family_id *family)
{
    for (*family = 0; *family < KAFKA_FAMILIES; (*family)++) {
        for (const struct kafka_route *route = kafka_families[*family]->routes; route->handler; route++)
            if (route->key == key) return route->handler;
    }
    return NULL;
}

static enum conn_step drop(struct kafka_session *s, const char *reason)
{
    kafka_drop(s, reason);
    return CONN_NEEDS_INPUT;
}

/* --- The request in hand --- */

static void finish_rules(struct kafka_session *s)
{
    access_finish(&s->principal);
    s->refresh_failed = false;
}

/* The connection layer applies its budget only while input remains, and this request has left the input. */
static bool has_used_budget(struct kafka_session *s)
{
    uint64_t (*clock_ms)(void) = s->principal.settings->work_clock_ms;
    if (!clock_ms) return false;
    if (!s->core->busy_since_ms) s->core->busy_since_ms = clock_ms();
    return clock_ms() >= s->core->busy_since_ms + CONN_BUDGET_MS;
}

/* These can wait for minutes, so the socket is read meanwhile, and its end is noticed. Other requests are completed. */
static bool may_be_abandoned(const struct kafka_request *r)
{
    return r->key == KAFKA_API_FETCH || r->key == KAFKA_API_JOIN_GROUP || r->key == KAFKA_API_SYNC_GROUP;
}

static enum conn_step call_handler(struct kafka_session *s, const struct fifo *input)
{
    struct kafka_core *core = s->core;
    struct kafka_request *r = core->in_hand;
    core->is_woken = false;
    if (conn_is_due(&s->conn, r->wake_at_ms)) r->wake_at_ms = 0;
    enum kafka_progress progress = core->handler(s, r);
    if (progress == KAFKA_AGAIN || (progress == KAFKA_WAITS && core->is_woken)) {
        core->yields = has_used_budget(s);
        return CONN_ADVANCED;
    }
    core->busy_since_ms = 0;
    if (progress == KAFKA_WAITS)
        return may_be_abandoned(r) && fifo_rest(input).size < KAFKA_LOGIN_REQUEST_MAX ? CONN_NEEDS_INPUT : CONN_WAITS;
    core->in_hand = NULL;
    finish_rules(s);
    if (progress == KAFKA_DONE || r->has_ended) kafka_request_end(s, r);
    return CONN_ADVANCED;
}

/* --- The next request --- */

static struct slice keep_frame(struct kafka_request *r, struct slice frame)
{
    buf_set(&r->copy, frame);
    return buf_slice(&r->copy);
}

static enum kafka_decode_result decode(struct kafka_session *s, struct kafka_request *r, struct slice frame)
{
    struct kafka_request_header header = {0};
    if (s->core->sasl == KAFKA_SASL_AWAITS_TOKEN) {
        r->body.sasl_authenticate.auth_bytes = frame;
        return KAFKA_DECODED;
    }
    enum kafka_decode_result result = kafka_request_decode(frame, &r->arena, &header, &r->body);
    r->version = header.version;
    r->correlation_id = header.correlation_id;
    if (result == KAFKA_DECODED) kafka_note_name(s, &s->client_id, header.client_id);
    return result == KAFKA_DECODE_UNKNOWN_VERSION && r->key == KAFKA_API_API_VERSIONS ? KAFKA_DECODED : result;
}

static enum conn_step refuse_request(struct kafka_session *s, const struct kafka_request *r,
                                     enum kafka_decode_result result)
{
    char reason[REASON_SIZE];
    const char *fault = "is not supported";
    if (result == KAFKA_DECODE_MALFORMED) fault = "is malformed";
    if (result == KAFKA_DECODE_TOO_MANY_ITEMS) fault = "has too many items";
    snprintf(reason, sizeof reason, "the request with API key %d and version %d %s", r->key, r->version, fault);
    return drop(s, reason);
}

static enum conn_step begin_request(struct kafka_session *s, int16_t key, struct slice frame, struct fifo *input)
{
    struct kafka_core *core = s->core;
    struct kafka_request *r = kafka_request_create(s, frame.size);
    enum kafka_family_id family;
    input->taken += KAFKA_SIZE_BYTES + frame.size;
    s->conn.received_frames++;
    r->key = key;
    enum kafka_decode_result result = decode(s, r, key == KAFKA_API_PRODUCE ? frame : keep_frame(r, frame));
    core->handler = find_handler(key, &family);
    if (result != KAFKA_DECODED || !core->handler) return refuse_request(s, r, result);
    if (!s->states[family]) s->states[family] = mem_zalloc(kafka_families[family]->state_size + 1);
    core->in_hand = r;
    enum conn_step step = call_handler(s, input);
    if (core->in_hand && key == KAFKA_API_PRODUCE) decode(s, r, keep_frame(r, frame));
    return step;
}

static bool may_begin(struct kafka_session *s, int16_t key)
{
    const struct kafka_core *core = s->core;
    if (conn_output_is_full(&s->conn)) return false;
    if (key != KAFKA_API_PRODUCE) return !core->request_count;
    return !conn_blocks_publish(&s->conn) && core->request_count < KAFKA_PENDING_MAX &&
           core->request_bytes < KAFKA_PENDING_BYTES_MAX;
}

bool kafka_session_prepare_close(struct session *session)
{
    if (conn_protocol_of(conn_of(session))->step != kafka_step) return false;
    struct kafka_session *s = kafka_of(session);
    if (!kafka_is_open(s) || !s->states[KAFKA_FAMILY_TRANSACTIONS] || s->core->software_name.size) return false;
    struct kafka_brokers brokers;
    kafka_brokers_list(s, &brokers);
    s->core->closes_at_send = brokers.count == 1;
    s->core->redirects = brokers.count > 1;
    return true;
}

static enum conn_step close_after_responses(struct kafka_session *s)
{
    return s->core->request_count || conn_output_size(&s->conn) ? CONN_WAITS : drop(s, "planned close");
}

static bool needs_login(int16_t key)
{
    return key != KAFKA_API_API_VERSIONS && key != KAFKA_API_SASL_HANDSHAKE && key != KAFKA_API_SASL_AUTHENTICATE;
}

/* A client would stay with a standby that answers ApiVersions, and would take its refusal for a wrong password. */
static const char *reason_to_refuse(const struct kafka_session *s)
{
    const struct backend *backend = s->principal.backend;
    return s->conn.phase == CONN_LOGIN && backend->refuses_clients ? backend->refuses_clients(backend->self) : NULL;
}

static enum conn_step take_frame(struct kafka_session *s, struct fifo *input)
{
    struct slice frame = {0};
    struct reader start = reader_of(fifo_rest(input));
    enum kafka_frame_result result = kafka_frame_next(fifo_rest(input), s->settings->request_size_max, &frame);
    if (result == KAFKA_FRAME_TOO_LARGE)
        return drop(s, "the request exceeds kafka.max_request_size, or the client uses TLS or another protocol");
    reader_be32(&start);
    int16_t key =
        (int16_t)(s->core->sasl == KAFKA_SASL_AWAITS_TOKEN ? KAFKA_API_SASL_AUTHENTICATE : reader_be16(&start));
    if (start.failed) return result == KAFKA_FRAME_READY ? drop(s, "the request has no header") : CONN_NEEDS_INPUT;
    const char *refusal = reason_to_refuse(s);
    if (refusal) return drop(s, refusal);
    if (s->core->sasl && needs_login(key)) return drop(s, "SaslHandshake must be followed by SaslAuthenticate");
    if (s->conn.phase == CONN_LOGIN && needs_login(key)) {
        s->core->logs_in_without_sasl = true;
        return CONN_ADVANCED;
    }
    if (!needs_login(key) && frame.size > KAFKA_LOGIN_REQUEST_MAX) return drop(s, "the login request is too large");
    conn_expect(&s->conn, result == KAFKA_FRAME_INCOMPLETE ? frame.size : 0);
    if (result == KAFKA_FRAME_INCOMPLETE) return CONN_NEEDS_INPUT;
    if (s->core->closes_at_send && (key == KAFKA_API_ADD_PARTITIONS_TO_TXN || key == KAFKA_API_PRODUCE))
        return close_after_responses(s);
    return may_begin(s, key) ? begin_request(s, key, frame, input) : CONN_WAITS;
}

enum conn_step kafka_step(struct conn *conn, struct fifo *input)
{
    struct kafka_session *s = kafka_of(&conn->session);
    struct kafka_core *core = s->core;
    if (!kafka_is_open(s)) return CONN_NEEDS_INPUT;
    kafka_requests_destroy(&core->finished);
    if (core->yields) { /* The next turn continues, because the step before this one has advanced. */
        core->yields = false;
        core->busy_since_ms = 0;
        if (!fifo_rest(input).size) return CONN_WAITS;
    }
    if (s->principal.waiting) return CONN_WAITS;
    if (core->in_hand) return call_handler(s, input);
    if (!core->logs_in_without_sasl || conn->phase != CONN_LOGIN) return take_frame(s, input);
    enum kafka_progress progress = kafka_log_in_without_sasl(s);
    if (progress == KAFKA_DONE) finish_rules(s);
    return progress == KAFKA_WAITS ? CONN_WAITS : CONN_ADVANCED;
}

/* A long poll counts only if another request, such as a commit of offsets, waits behind it. */
bool kafka_owes_replies(const struct conn *conn)
{
    const struct kafka_core *core = kafka_of(&conn->session)->core;
    if (core->in_hand && may_be_abandoned(core->in_hand)) return fifo_rest(&conn->input).size > 0;
    return core->request_count > 0;
}
