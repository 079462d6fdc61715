/* The stream protocol as one of the protocols that the shard and the broker know. */
#include "node/protocols/stream/session_internal.h"

static void registry_changed(struct session *session, uint64_t now_ms);

static struct stream_session *own(const struct session *s)
{
    return (struct stream_session *)s; /* its first member */
}

/* --- life --- */

static void set_tls(struct session *s, const struct session_tls *tls)
{
    access_set_tls(&own(s)->principal, tls);
}

static void destroy(struct session *session)
{
    struct stream_session *s = own(session);
    if (s->phase != STREAM_CLOSED) stream_end(s);
    struct buf *all[] = {&s->output,          &s->collected,    &s->mechanism, &s->client_properties,
                         &s->connection_name, &s->question.name};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) buf_close(all[i]);
    access_close(&s->principal);
    mem_free(s);
}

static void abandon(struct session *session)
{
    struct stream_session *s = own(session);
    if (s->phase != STREAM_CLOSED) stream_end(s);
}

/* --- bytes and time --- */

static size_t take_input(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms)
{
    return stream_input(own(s), data, size, now_ms);
}

static bool stalled(const struct session *s)
{
    return own(s)->stalled;
}

static struct buf *output(struct session *s)
{
    return &own(s)->output;
}

static void written(struct session *s, uint64_t now_ms)
{
    own(s)->now_ms = own(s)->sent_ms = now_ms;
    stream_heard(own(s));
}

static void turn_end(struct session *session, uint64_t now_ms)
{
    struct stream_session *s = own(session);
    s->now_ms = now_ms;
    if (s->phase != STREAM_RUNNING) return;
    stream_confirms_flush(s);
    stream_offset_flush(s);
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t deadline_ms(const struct session *session)
{
    const struct stream_session *s = own(session);
    uint64_t interval = s->heartbeat_s * UINT64_C(1000), deadline = UINT64_MAX;
    if (s->phase == STREAM_CLOSED) return UINT64_MAX;
    if (s->phase == STREAM_CLOSING) return s->refuse_at_ms ? s->refuse_at_ms : s->close_deadline_ms;
    if (s->phase < STREAM_RUNNING) deadline = s->created_ms + s->settings->handshake_timeout_ms;
    if (interval && !s->output.size) deadline = earlier(deadline, s->sent_ms + interval / 2);
    if (interval && !s->unread) deadline = earlier(deadline, s->received_ms + 2 * interval);
    if (s->phase == STREAM_RUNNING) deadline = earlier(deadline, s->update_until_ms);
    if (s->question.until_ms) deadline = earlier(deadline, s->question.until_ms);
    if (s->phase == STREAM_RUNNING) deadline = earlier(deadline, access_deadline_ms(&s->principal));
    return deadline;
}

static void tick(struct session *session, uint64_t now_ms)
{
    struct stream_session *s = own(session);
    uint64_t interval = s->heartbeat_s * UINT64_C(1000);
    s->now_ms = now_ms;
    if (s->phase == STREAM_CLOSED) return;
    if (s->phase == STREAM_CLOSING) {
        if (s->refuse_at_ms && now_ms >= s->refuse_at_ms) stream_login_refuse(s);
        if (now_ms >= s->close_deadline_ms) stream_end(s);
    } else if (s->phase < STREAM_RUNNING && now_ms >= s->created_ms + s->settings->handshake_timeout_ms) {
        stream_drop(s, "handshake timeout");
    } else if (interval && !s->unread && now_ms >= s->received_ms + 2 * interval) {
        stream_drop(s, "missed heartbeats from client");
    } else {
        if (interval && !s->output.size && now_ms >= s->sent_ms + interval / 2) {
            if (s->output.capacity > STREAM_IDLE_OUTPUT_MAX) buf_close(&s->output); /* a burst's room, long idle */
            stream_send(s, &(struct stream_frame){.key = STREAM_HEARTBEAT});
            s->sent_ms = now_ms;
        }
        if (s->question.until_ms && now_ms >= s->question.until_ms) stream_resolved(s, (struct part){0});
        if (s->phase == STREAM_RUNNING && now_ms >= s->update_until_ms) stream_look_at_updates(s);
        if (now_ms >= access_deadline_ms(&s->principal)) registry_changed(session, now_ms);
    }
}

static enum session_state state(const struct session *s)
{
    uint8_t phase = own(s)->phase;
    return phase == STREAM_CLOSED ? SESSION_CLOSED : phase == STREAM_CLOSING ? SESSION_CLOSING : SESSION_OPEN;
}

static bool wants_deliveries(const struct session *s)
{
    return own(s)->phase == STREAM_RUNNING && own(s)->output.size < own(s)->settings->output_high_water;
}

static void drained(struct session *s, uint64_t now_ms)
{
    own(s)->now_ms = now_ms;
    own(s)->stalled = false;
    stream_deliver_all(own(s));
}

/* --- events of the broker --- */

static void recalled(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    bool offset = q->key == STREAM_QUERY_OFFSET, none = reply->code == REPLY_EMPTY;
    bool refused = reply->reply_code || (reply->code && !none);
    uint16_t code = refused ? STREAM_DOES_NOT_EXIST : none && offset ? STREAM_NO_OFFSET : STREAM_OK;
    if (stream_reply_is_unknown(reply)) code = STREAM_NOT_AVAILABLE;
    stream_send(s, &(struct stream_frame){.key = q->key,
                                          .answer = true,
                                          .correlation = q->correlation,
                                          .code = code,
                                          .number = refused || none ? 0 : reply->a});
}

static void reply(struct session *session, uint16_t channel, const struct backend_reply *r)
{
    struct stream_session *s = own(session);
    struct stream_question q = s->question; /* answering may ask the next one; the buffers stay the session's */
    if (channel == STREAM_ASKER) {
        access_resume(&s->principal);
        s->refresh_failed |= stream_reply_is_unknown(r);
        s->stalled = false;
    }
    if (channel != STREAM_CHANNEL || !q.key) return;
    s->question.key = 0;
    s->stalled = false;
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
    if (channel == STREAM_CHANNEL) stream_confirm(own(s), tag, ok);
}

static void piece(struct session *s, uint16_t channel, uint32_t reader, struct part part, uint64_t newest)
{
    if (channel != STREAM_CHANNEL || !reader) return;
    if (reader == STREAM_PROBE_READER) stream_resolved(own(s), part);
    else stream_piece(own(s), (uint8_t)(reader - 1), part, newest);
}

static void activate(struct session *s, uint16_t channel, uint32_t reader, bool active)
{
    if (channel == STREAM_CHANNEL) stream_activate(own(s), reader, active);
}

static void consumer_cancelled(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms)
{
    (void)group, (void)timeout_ms;
    if (channel != STREAM_CHANNEL) return;
    if (consumer == STREAM_PROBE_READER) stream_resolved(own(s), (struct part){0});
    else stream_reader_cancelled(own(s), consumer);
}

static void queues_deleted(struct session *s)
{
    stream_report_deletions(own(s));
}

static void block(struct session *s, const char *reason)
{
    own(s)->blocked = reason;
    if (!reason) own(s)->stalled = false; /* what waits is looked at again */
}

static void end(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    (void)reply_code;
    own(session)->now_ms = now_ms;
    stream_drop(own(session), text);
}

static void registry_changed(struct session *session, uint64_t now_ms)
{
    struct stream_session *s = own(session);
    struct refusal refusal;
    s->now_ms = now_ms;
    if (s->phase != STREAM_RUNNING || access_check_connection(&s->principal, now_ms, &refusal) == RULE_DONE) return;
    stream_drop(s, refusal_reason(&refusal));
}

/* --- listings --- */

static void info(const struct session *session, struct session_info *i)
{
    const struct stream_session *s = own(session);
    *i = s->counters;
    i->protocol = "stream";
    i->client_properties = buf_slice(&s->client_properties);
    i->peer = s->principal.peer;
    i->token = s->principal.connection;
    i->tls = s->principal.tls;
    i->realm = access_realm_name(&s->principal);
    i->user = access_user(&s->principal);
    i->vhost = access_vhost(&s->principal);
    i->connection_name = buf_slice(&s->connection_name);
    i->mechanism = buf_slice(&s->mechanism);
    i->heartbeat_s = s->heartbeat_s < UINT16_MAX ? (uint16_t)s->heartbeat_s : UINT16_MAX;
    i->frame_max = s->frame_max;
    i->open = s->phase == STREAM_RUNNING;
    i->stats = s->stats;
    i->stats.stream_publish = s->stats.publish;
    i->stats.stream_confirm = s->stats.confirm;
    i->stats.stream_deliver = s->stats.deliver_no_ack;
    i->blocked = s->blocked != NULL;
    i->ended = s->ended;
}

const struct session_protocol stream_protocol = {
    .set_tls = set_tls,
    .destroy = destroy,
    .abandon = abandon,
    .input = take_input,
    .stalled = stalled,
    .output = output,
    .written = written,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .state = state,
    .wants_deliveries = wants_deliveries,
    .drained = drained,
    .reply = reply,
    .confirm = confirm,
    .piece = piece,
    .activate = activate,
    .consumer_cancelled = consumer_cancelled,
    .queues_deleted = queues_deleted,
    .block = block,
    .registry_changed = registry_changed,
    .close = end,
    .info = info,
};
