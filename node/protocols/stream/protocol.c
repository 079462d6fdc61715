/* The stream protocol as one of the protocols that the shard and the broker know. */
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/stream/session_internal.h"

/* --- life --- */

static void destroy(struct conn *conn)
{
    struct stream_session *s = stream_of(&conn->session);
    struct buf *all[] = {&s->mechanism, &s->client_properties, &s->connection_name, &s->question.name,
                         &s->lookup.streams};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) buf_close(all[i]);
}

/* --- bytes and time --- */

static void written(struct conn *conn)
{
    stream_heard(stream_of(&conn->session));
}

static void turn_end(struct conn *conn)
{
    struct stream_session *s = stream_of(&conn->session);
    if (s->conn.phase != CONN_RUNNING) return;
    stream_confirms_flush(s);
    stream_offset_flush(s);
}

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct stream_session *s = stream_of(&conn->session);
    return conn_earlier(s->update_until_ms, s->question.until_ms);
}

static void tick(struct conn *conn)
{
    struct stream_session *s = stream_of(&conn->session);
    if (conn_is_due(conn, s->question.until_ms)) stream_resolved(s, (struct part){0});
    if (conn->now_ms >= s->update_until_ms) stream_look_at_updates(s);
}

static void time_out(struct conn *conn, bool is_silent)
{
    stream_drop(stream_of(&conn->session), is_silent ? "missed heartbeats from client" : "handshake timeout");
}

static bool owes_replies(const struct conn *conn)
{
    const struct stream_session *s = stream_of(&conn->session);
    return s->question.key || confirms_outstanding(&s->publisher.confirms);
}

static bool wants_deliveries(const struct session *s)
{
    return stream_of(s)->conn.phase == CONN_RUNNING && conn_wants_deliveries(s);
}

static void drained(struct conn *conn)
{
    conn->stalled = false;
    stream_deliver_all(stream_of(&conn->session));
}

/* --- events of the broker --- */

static void recalled(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    bool offset = q->key == STREAM_QUERY_OFFSET, none = reply->code == REPLY_EMPTY;
    bool refused = reply->reply_code || (reply->code && !none);
    uint16_t code = refused ? STREAM_DOES_NOT_EXIST : none && offset ? STREAM_NO_OFFSET : STREAM_OK;
    if (reply->code == REPLY_IN_USE || (none && offset && object_vhost_is_full(&s->principal)))
        code = STREAM_PRECONDITION_FAILED; /* The stream cannot keep another name. */
    if (stream_reply_is_unknown(reply)) code = STREAM_NOT_AVAILABLE;
    stream_send(s, &(struct stream_frame){.key = q->key,
                                          .answer = true,
                                          .correlation = q->correlation,
                                          .code = code,
                                          .number = refused || none ? 0 : reply->result.stored.value});
}

static void reply(struct session *session, uint16_t channel, const struct backend_reply *r)
{
    struct stream_session *s = stream_of(session);
    struct stream_question q = s->question; /* answering may ask the next one; the buffers stay the session's */
    if (channel == STREAM_ASKER) {
        access_resume(&s->principal);
        s->refresh_failed |= stream_reply_is_unknown(r);
        s->conn.stalled = false;
    }
    if (channel != STREAM_CHANNEL || !q.key) return;
    s->question.key = 0;
    s->conn.stalled = false;
    switch (q.key) {
    case STREAM_CREATE:
    case STREAM_DELETE:
        stream_changed(s, &q, r);
        break;
    case STREAM_CREATE_SUPER_STREAM:
    case STREAM_DELETE_SUPER_STREAM:
        stream_super_changed(s, &q, r);
        break;
    case STREAM_SUBSCRIBE:
        stream_subscribed(s, &q, r);
        break;
    case STREAM_CONSUMER_UPDATE:
        stream_started(s, &q, r);
        stream_report_deletions(s);
        break;
    case STREAM_STORE_OFFSET:
        if (r->code == REPLY_EMPTY || r->code == REPLY_IN_USE)
            stream_fail(s, STREAM_PRECONDITION_FAILED, "the vhost has no memory for more consumer names; delete unused ones");
        break;
    case STREAM_STATS:
    case STREAM_RESOLVE_OFFSET_SPEC:
        stream_looked(s, &q, r);
        break;
    default:
        recalled(s, &q, r);
    }
}

static void confirm(struct session *s, uint16_t channel, uint64_t tag, bool ok)
{
    if (channel == STREAM_CHANNEL) stream_confirm(stream_of(s), tag, ok);
}

static void piece(struct session *s, uint16_t channel, uint32_t reader, struct part part, uint64_t newest)
{
    if (channel != STREAM_CHANNEL || !reader) return;
    if (reader == STREAM_PROBE_READER) stream_resolved(stream_of(s), part);
    else stream_piece(stream_of(s), (uint8_t)(reader - 1), part, newest);
}

static struct stream_reader *idle_reader(struct session *s, uint16_t channel, uint32_t reader)
{
    if (channel != STREAM_CHANNEL || !reader || reader == STREAM_PROBE_READER) return NULL;
    struct stream_subscription *subscription = stream_of(s)->subscriptions[(uint8_t)(reader - 1)];
    return subscription ? &subscription->reader : NULL;
}

static void activate(struct session *s, uint16_t channel, uint32_t reader, bool active)
{
    if (channel == STREAM_CHANNEL) stream_activate(stream_of(s), reader, active);
}

static void consumer_cancelled(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms)
{
    (void)group, (void)timeout_ms;
    if (channel != STREAM_CHANNEL) return;
    if (consumer == STREAM_PROBE_READER) stream_resolved(stream_of(s), (struct part){0});
    else stream_reader_cancelled(stream_of(s), consumer);
}

static void queues_deleted(struct session *s)
{
    stream_report_deletions(stream_of(s));
}

static void trim(struct conn *conn)
{
    struct stream_session *s = stream_of(&conn->session);
    if (!s->entries.size) buf_close(&s->entries);
}

static void end(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    (void)reply_code;
    stream_of(session)->conn.now_ms = now_ms;
    /* A blocked publisher is told why, but its reply could not be read. */
    if (conn_of(session)->memory_is_low) stream_fail(stream_of(session), STREAM_INTERNAL_ERROR, text);
    stream_drop(stream_of(session), text);
}

/* --- listings --- */

static void info(const struct session *session, struct session_info *i)
{
    const struct stream_session *s = stream_of(session);
    *i = (struct session_info){0};
    i->protocol = "stream";
    i->client_properties = buf_slice(&s->client_properties);
    i->connection_name = buf_slice(&s->connection_name);
    i->mechanism = buf_slice(&s->mechanism);
    i->heartbeat_s = s->heartbeat_s < UINT16_MAX ? (uint16_t)s->heartbeat_s : UINT16_MAX;
    i->frame_max = s->frame_max;
    i->stats = s->stats;
    i->stats.stream_publish = s->stats.publish;
    i->stats.stream_confirm = s->stats.confirm;
    i->stats.stream_deliver = s->stats.deliver_no_ack;
    i->blocked = s->conn.alarm != NULL;
    conn_describe(&s->conn, i);
}

static const uint8_t heartbeat[] = {0, 0, 0, 4, 0, STREAM_HEARTBEAT, 0, 1};

const struct conn_protocol stream_protocol = {
    .destroy = destroy,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = owes_replies,
    .step = stream_step,
    .release = stream_release,
    .written = written,
    .drained = drained,
    .heartbeat = {heartbeat, sizeof heartbeat},
    .trim = trim,
    .trim_ms = STREAM_TRIM_MS,
    .reads_in_place = true,
    .session.wants_deliveries = wants_deliveries,
    .session.reply = reply,
    .session.confirm = confirm,
    .session.piece = piece,
    .session.idle_reader = idle_reader,
    .session.activate = activate,
    .session.consumer_cancelled = consumer_cancelled,
    .session.queues_deleted = queues_deleted,
    .session.registry_changed = conn_registry_changed,
    .session.close = end,
    .session.info = info,
    CONN_SESSION_FUNCTIONS,
};
