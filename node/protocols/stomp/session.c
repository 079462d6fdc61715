/* The session's lifecycle, its timers and its table of functions. */
#include "node/protocols/stomp/session_internal.h"

enum {
    TRIM_INTERVAL_MS = 5000, /* How long an active connection keeps empty buffers. */
};

const char *const stomp_subprotocols[] = {"v12.stomp", "v11.stomp", "v10.stomp", NULL};

/* --- Timers --- */

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct stomp_session *s = stomp_of(&conn->session);
    return conn_earlier(conn_earlier(UINT64_MAX, s->receipts.check_at_ms), s->leaves_at_ms);
}

/* Frees the buffers that are empty, or all of them. */
static void free_buffers(struct stomp_session *s, bool all)
{
    if (all || !s->receipts.ids.bytes.size) buf_close(&s->receipts.ids.bytes);
    buf_close(&s->table);
    buf_close(&s->properties);
    stomp_decoder_close(&s->decoder);
}

static void trim(struct conn *conn)
{
    free_buffers(stomp_of(&conn->session), false);
    deliveries_trim(&stomp_of(&conn->session)->deliveries);
}

static void tick(struct conn *conn)
{
    if (conn->now_ms >= deadline_ms(conn)) stomp_check_publishes(stomp_of(&conn->session));
}

static void time_out(struct conn *conn, bool is_silent)
{
    struct stomp_session *s = stomp_of(&conn->session);
    if (is_silent) conn_drop(conn, "missed heart-beats from the STOMP client");
    else stomp_fail(s, "Login timeout", "The STOMP login took longer than %u ms", s->settings->login_timeout_ms);
}

/* --- Events --- */

static void turn_end(struct conn *conn)
{
    struct stomp_session *s = stomp_of(&conn->session);
    stomp_flush_receipts(s);
    stomp_readers_deliver(s);
    if (s->channel) deliveries_flush(&s->deliveries);
}

static bool owes_replies(const struct conn *conn)
{
    return confirms_outstanding(&stomp_of(&conn->session)->publisher.confirms) > 0;
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    if (channel == STOMP_CHANNEL) confirms_reply(&stomp_of(session)->publisher.confirms, tag, stored);
}

/* --- Lifecycle --- */

static size_t unfinished_bytes(const struct conn *conn)
{
    return conn->blocked ? stomp_of(&conn->session)->transactions.bytes : 0;
}

static void destroy(struct conn *conn)
{
    struct stomp_session *s = stomp_of(&conn->session);
    stomp_acks_close(s);
    stomp_subscriptions_close(s);
    stomp_transactions_close(s);
    publisher_close(&s->publisher);
    counts_close(&s->counts);
    map_u64_close(&s->declared);
    map_u64_close(&s->receipts.refused);
    free_buffers(s, true);
    buf_close(&s->id);
    buf_close(&s->client_id);
    buf_close(&s->request.receipt);
    buf_close(&s->request.queue_name);
}

static const struct conn_protocol protocol = {
    .destroy = destroy,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = owes_replies,
    .step = stomp_step,
    .skim = stomp_skim,
    .unfinished_bytes = unfinished_bytes,
    .release = stomp_release,
    .trim = trim,
    .trim_ms = TRIM_INTERVAL_MS,
    .heartbeat = {(const uint8_t *)"\n", 1},
    .session.reply = stomp_reply,
    .session.close = stomp_close,
    .session.registry_changed = conn_registry_changed,
    .session.info = stomp_info,
    .session.parted = conn_parted,
    .session.close_progressed = conn_close_progressed,
    .session.confirm = confirm,
    .session.deliver = stomp_deliver,
    .session.piece = stomp_piece,
    .session.idle_reader = stomp_idle_reader,
    .session.wants_deliveries = conn_wants_deliveries,
    .session.consumer_cancelled = stomp_consumer_cancelled,
    .session.cancel_consumers = stomp_cancel_consumers,
    .session.next_channel = stomp_next_channel,
    .session.channel_counts = stomp_channel_counts,
    .session.next_consumer = stomp_next_consumer,
    CONN_SESSION_FUNCTIONS,
};

struct session *stomp_session_create(const struct session_settings *settings, const struct stomp_settings *stomp,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms)
{
    struct stomp_session *s = mem_zalloc(sizeof *s);
    s->settings = stomp;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, stomp_list_consumers, s);
    s->decoder.frame_max = STOMP_LOGIN_BYTES_MAX;
    conn_init(&s->conn, &protocol, &s->principal, stomp->websocket, stomp->login_timeout_ms, now_ms);
    map_str_guard(&s->subscription_tags);
    list_init(&s->readers);
    s->deliveries.publisher = &s->publisher;
    return &s->conn.session;
}
