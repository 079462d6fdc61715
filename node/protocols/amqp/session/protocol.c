/* AMQP 0-9-1 as one of the protocols that the shard and the broker know. */
#include "node/protocols/amqp/session/channel_internal.h"

static void release(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) channel_release(ch);
    s->borrower = NULL;
}

static size_t unfinished_bytes(const struct conn *conn)
{
    const struct channel *ch;
    size_t bytes = 0;
    for (uint64_t at = 0; (ch = session_walk_channels(amqp_of(&conn->session), &at));) {
        if (ch->publishing.state == CONTENT_BODY) bytes += ch->publishing.properties.size + ch->publishing.body.size;
        if (conn->blocked) bytes += ch->tx.bytes;
    }
    return bytes;
}

/* The part of a large body that has not arrived can take memory too, because of huge pages. */
static void trim(struct conn *conn)
{
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(amqp_of(&conn->session), &at));) {
        struct publishing *p = &ch->publishing;
        if (p->state == CONTENT_NONE && !p->held) buf_close(&p->store);
        if (!conn->memory_is_low) continue;
        if (p->store.data) mem_discard(p->store.data + p->store.size, p->store.capacity - p->store.size);
        if (p->large) mem_discard(p->large->data + CHUNK_SPACE + p->body.size, p->body_size - p->body.size);
    }
}

static void destroy(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    session_forget_channels(s);
    if (s->closed) counts_close(&s->closed->counts);
    mem_free(s->closed);
    buf_close(&s->claimed_user);
    buf_close(&s->mechanism);
    buf_close(&s->client_properties);
    buf_close(&s->connection_name);
    buf_close(&s->link_seek_reply);
}

static size_t put_body(const struct conn *conn, struct buf *out, uint16_t channel, struct slice body, size_t size_max)
{
    uint32_t frame_max = amqp_of(&conn->session)->frame_max;
    size_t frame = frame_max && frame_max <= size_max ? frame_max : size_max;
    size_t size = size_max / frame * (frame - AMQP_FRAME_OVERHEAD); /* whole frames */
    if (size < body.size) body.size = size;
    amqp_body_put(out, channel, body, frame_max);
    return body.size;
}

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct amqp_session *s = amqp_of(&conn->session);
    return conn_earlier(conn_earlier(UINT64_MAX, s->publish_check_ms), s->parting_until_ms);
}

static void tick(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    if (conn_is_due(conn, s->publish_check_ms)) session_check_publishes(s);
    if (conn_is_due(conn, s->parting_until_ms)) session_look_at_partings(s);
}

static void time_out(struct conn *conn, bool is_silent)
{
    char text[SESSION_TEXT_SIZE];
    snprintf(text, sizeof text, "missed heartbeats from client, timeout: %us", amqp_of(&conn->session)->heartbeat_s);
    conn_drop(conn, is_silent ? text : "handshake timeout");
}

static bool owes_replies(const struct conn *conn)
{
    const struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(amqp_of(&conn->session), &at));) {
        bool is_waiting = ch->question.kind || ch->declares_ahead || confirms_outstanding(&ch->publisher.confirms);
        if (ch->parting || (ch->state == CHANNEL_OPEN && is_waiting)) return true;
    }
    return false;
}

static bool reads_large(const struct session *s)
{
    return amqp_of(s)->reads_large;
}

static const uint8_t heartbeat[] = {AMQP_FRAME_HEARTBEAT, 0, 0, 0, 0, 0, 0, AMQP_FRAME_END};

const struct conn_protocol amqp_protocol = {
    .destroy = destroy,
    .turn_end = amqp_session_turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = owes_replies,
    .holds_message = amqp_session_holds_message,
    .step = amqp_session_step,
    .skim = amqp_session_skim,
    .unfinished_bytes = unfinished_bytes,
    .release = release,
    .put_body = put_body,
    .drained = amqp_session_drained,
    .alarm_changed = amqp_session_alarm_changed,
    .memory_wait_changed = amqp_session_alarm_changed,
    .heartbeat = {heartbeat, sizeof heartbeat},
    .trim = trim,
    .trim_ms = SESSION_IDLE_MS,
    .reads_in_place = true,
    .session.reads_large = reads_large,
    .session.wants_deliveries = amqp_session_wants_deliveries,
    .session.reply = amqp_session_reply,
    .session.parted = amqp_session_parted,
    .session.close_progressed = amqp_session_close_progressed,
    .session.confirm = amqp_session_confirm,
    .session.deliver = amqp_session_deliver,
    .session.piece = amqp_session_piece,
    .session.idle_reader = amqp_session_reader,
    .session.is_holding = amqp_session_is_holding,
    .session.consumer_cancelled = amqp_session_consumer_cancelled,
    .session.cancel_consumers = amqp_session_cancel_consumers,
    .session.registry_changed = conn_registry_changed,
    .session.close = amqp_session_close,
    .session.info = amqp_session_info,
    .session.next_channel = amqp_session_next_channel,
    .session.next_exchange = amqp_session_next_exchange,
    .session.channel_counts = amqp_session_channel_counts,
    .session.next_consumer = amqp_session_next_consumer,
    CONN_SESSION_FUNCTIONS,
};
