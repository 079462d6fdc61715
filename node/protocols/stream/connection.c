#include "node/protocols/stream/session_internal.h"

static stream_handler close_by_client, heartbeat;

/* What a client may say, and when at the earliest. */
static const struct {
    stream_handler *handler;
    uint8_t handshake; /* enum stream_handshake */
} handlers[STREAM_KEY_MAX + 1] = {
    [STREAM_DECLARE_PUBLISHER] = {stream_declare_publisher, STREAM_OPENED},
    [STREAM_PUBLISH] = {stream_publish, STREAM_OPENED},
    [STREAM_QUERY_PUBLISHER_SEQUENCE] = {stream_query_sequence, STREAM_OPENED},
    [STREAM_DELETE_PUBLISHER] = {stream_delete_publisher, STREAM_OPENED},
    [STREAM_SUBSCRIBE] = {stream_subscribe, STREAM_OPENED},
    [STREAM_CREDIT] = {stream_credit, STREAM_OPENED},
    [STREAM_STORE_OFFSET] = {stream_store_offset, STREAM_OPENED},
    [STREAM_QUERY_OFFSET] = {stream_query_offset, STREAM_OPENED},
    [STREAM_UNSUBSCRIBE] = {stream_unsubscribe, STREAM_OPENED},
    [STREAM_CREATE] = {stream_create, STREAM_OPENED},
    [STREAM_DELETE] = {stream_delete, STREAM_OPENED},
    [STREAM_METADATA] = {stream_metadata, STREAM_OPENED},
    [STREAM_PEER_PROPERTIES] = {stream_peer_properties, STREAM_LOGIN},
    [STREAM_SASL_HANDSHAKE] = {stream_sasl_handshake, STREAM_LOGIN},
    [STREAM_SASL_AUTHENTICATE] = {stream_sasl_authenticate, STREAM_LOGIN},
    [STREAM_TUNE] = {stream_tune, STREAM_TUNING},
    [STREAM_OPEN] = {stream_open, STREAM_OPENING},
    [STREAM_CLOSE] = {close_by_client, STREAM_LOGIN},
    [STREAM_HEARTBEAT] = {heartbeat, STREAM_LOGIN},
    [STREAM_ROUTE] = {stream_route, STREAM_OPENED},
    [STREAM_PARTITIONS] = {stream_partitions, STREAM_OPENED},
    [STREAM_CONSUMER_UPDATE] = {stream_consumer_update, STREAM_OPENED},
    [STREAM_EXCHANGE_COMMAND_VERSIONS] = {stream_versions, STREAM_LOGIN},
    [STREAM_STATS] = {stream_figures, STREAM_OPENED},
    [STREAM_CREATE_SUPER_STREAM] = {stream_create_super, STREAM_OPENED},
    [STREAM_DELETE_SUPER_STREAM] = {stream_delete_super, STREAM_OPENED},
    [STREAM_RESOLVE_OFFSET_SPEC] = {stream_resolve_offset, STREAM_OPENED},
};

struct session *stream_session_create(const struct session_settings *settings, const struct stream_settings *stream,
                                      const struct backend *backend, const char *peer, bool peer_is_loopback,
                                      uint64_t now_ms)
{
    struct stream_session *s = mem_zalloc(sizeof *s);
    s->settings = settings;
    s->stream = stream;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, stream_list_consumers, s);
    s->frame_max = STREAM_INITIAL_FRAME_MAX;
    if (settings->initial_frame_max > s->frame_max) s->frame_max = settings->initial_frame_max; /* For tokens. */
    s->deliver_version = 1;
    conn_init(&s->conn, &stream_protocol, &s->principal, NULL, settings->handshake_timeout_ms, now_ms);
    s->update_until_ms = UINT64_MAX;
    return &s->conn.session;
}

void stream_send(struct stream_session *s, const struct stream_frame *f)
{
    stream_frame_put(&s->conn.output, f);
    s->conn.sent_frames++;
    if (f->code > STREAM_OK) s->backend->refused(s->backend->self, f->code);
}

void stream_answer(struct stream_session *s, const struct stream_frame *to, uint16_t code)
{
    stream_send(s, &(struct stream_frame){.key = to->key,
                                          .answer = true,
                                          .correlation = to->correlation,
                                          .code = code,
                                          .id = to->id,
                                          .offset.type = STREAM_OFFSET_AT}); /* ResolveOffsetSpec always has one. */
}

uint16_t stream_code_of(const struct refusal *refusal)
{
    switch (refusal->code) {
    case REFUSED_ACCESS:
        return STREAM_ACCESS_REFUSED;
    case REFUSED_NOT_FOUND:
        return STREAM_DOES_NOT_EXIST;
    case REFUSED_EXISTS:
        return STREAM_EXISTS;
    case REFUSED_OUTCOME_UNKNOWN:
        return STREAM_INTERNAL_ERROR;
    default:
        return STREAM_PRECONDITION_FAILED;
    }
}

uint16_t stream_refusal_code(const struct stream_session *s, const struct refusal *refusal)
{
    return s->refresh_failed && refusal->code == REFUSED_NOT_FOUND ? STREAM_NOT_AVAILABLE : stream_code_of(refusal);
}

bool stream_repeat(struct stream_session *s)
{
    s->repeat = true;
    return false;
}

bool stream_wait(struct stream_session *s)
{
    access_wait(&s->principal);
    return stream_repeat(s);
}

bool stream_refuse(struct stream_session *s, const struct stream_frame *to, enum rule_result result,
                   const struct refusal *refusal)
{
    CHECK(result != RULE_DONE);
    if (result == RULE_WAIT) return stream_wait(s);
    stream_answer(s, to, stream_refusal_code(s, refusal));
    return true;
}

bool stream_reply_is_unknown(const struct backend_reply *reply)
{
    return reply->reply_code == REFUSED_OUTCOME_UNKNOWN;
}

void stream_ask(struct stream_session *s, const struct stream_frame *f, struct slice name)
{
    struct stream_question *q = &s->question;
    CHECK(!q->key);
    q->key = f->key;
    q->correlation = f->correlation;
    q->id = f->id;
    q->step = 0;
    buf_clear(&q->name);
    buf_put_slice(&q->name, name);
}

void stream_release(struct conn *conn)
{
    struct stream_session *s = stream_of(&conn->session);
    const struct backend *backend = s->backend;
    if (s->channel) stream_offset_flush(s); /* a reader that stores its place and leaves */
    stream_publishers_close(s);
    stream_readers_close(s);
    if (s->channel) backend->channel_close(backend->self, s->channel);
    s->channel = NULL;
    s->question.key = 0;
    s->question.until_ms = 0;
}

void stream_drop(struct stream_session *s, const char *why)
{
    if (s->conn.phase == CONN_RUNNING) stream_confirms_flush(s);
    conn_drop(&s->conn, why);
}

void stream_fail(struct stream_session *s, uint16_t code, const char *why)
{
    if (s->conn.phase > CONN_RUNNING) return;
    if (s->conn.phase != CONN_RUNNING) {
        s->backend->refused(s->backend->self, code);
        stream_drop(s, why);
        return;
    }
    stream_confirms_flush(s);
    stream_send(s, &(struct stream_frame){.key = STREAM_CLOSE, .correlation = 1, .code = code, .text = slice_str(why)});
    conn_note_end(&s->conn, why);
    s->conn.linger_ms = STREAM_CLOSE_TIMEOUT_MS;
    conn_leave_after(&s->conn, 0);
}

static bool close_by_client(struct stream_session *s, const struct stream_frame *f)
{
    stream_confirms_flush(s);
    stream_answer(s, f, STREAM_OK);
    conn_drop(&s->conn, "");
    return true;
}

static bool heartbeat(struct stream_session *s, const struct stream_frame *f)
{
    (void)s, (void)f;
    return true;
}

/* Returns false if the frame must wait. A reply may arrive during the handler's own request. */
static bool run_handler(struct stream_session *s, const struct stream_frame *f)
{
    if (s->question.key || s->principal.waiting || !handlers[f->key].handler(s, f)) return false;
    access_finish(&s->principal);
    s->refresh_failed = false;
    return true;
}

static bool take_frame(struct stream_session *s, struct slice frame)
{
    struct stream_frame f;
    enum stream_parse outcome = stream_frame_read(frame, &f);
    bool tuned = f.key == STREAM_TUNE; /* clients send it as a question or as an answer */
    if (s->conn.phase == CONN_LINGERING) {
        if (f.key == STREAM_CLOSE && f.answer) conn_drop(&s->conn, "");
        else if (f.key == STREAM_CLOSE && outcome == STREAM_PARSE_DONE) return close_by_client(s, &f);
        return true;
    }
    if (outcome != STREAM_PARSE_DONE || !handlers[f.key].handler ||
        (f.answer && !tuned && f.key != STREAM_CONSUMER_UPDATE)) {
        stream_fail(s, STREAM_UNKNOWN_FRAME, "unknown frame");
    } else if (s->handshake < handlers[f.key].handshake) {
        stream_fail(s, STREAM_UNKNOWN_FRAME, "command not allowed at this stage of the handshake");
    } else if (!run_handler(s, &f)) {
        return false;
    }
    s->conn.received_frames++;
    return true;
}

static void bad_frame(struct stream_session *s, enum stream_parse outcome)
{
    stream_fail(s, outcome == STREAM_PARSE_TOO_LARGE ? STREAM_FRAME_TOO_LARGE : STREAM_UNKNOWN_FRAME,
                outcome == STREAM_PARSE_TOO_LARGE ? "frame too large" : "malformed frame");
    s->conn.deaf = true; /* the next frame cannot be found */
}

enum conn_step stream_step(struct conn *conn, struct fifo *input)
{
    struct stream_session *s = stream_of(&conn->session);
    struct slice rest = fifo_rest(input);
    size_t whole = 0;
    enum stream_parse outcome = stream_frame_cut(rest, s->frame_max, &whole);
    s->repeat = false;
    conn->gathers = outcome == STREAM_PARSE_MORE && whole > STREAM_COLLECT_MIN;
    conn_expect(conn, outcome == STREAM_PARSE_MORE ? whole : 0);
    if (outcome == STREAM_PARSE_MORE) return CONN_NEEDS_INPUT;
    if (outcome != STREAM_PARSE_DONE) bad_frame(s, outcome);
    else if (conn_output_is_full(conn) || !take_frame(s, slice_of(rest.data, whole)))
        return s->repeat ? CONN_ADVANCED : CONN_WAITS;
    else input->taken += whole;
    return CONN_ADVANCED;
}
