/* The session's lifecycle, its timers and its table of functions. */
#include "node/protocols/stomp/session_internal.h"

enum {
    MISSED_BEATS_MAX = 2,
    BEAT_GRACE_MS = 500,
    TRIM_INTERVAL_MS = 5000, /* How long an active connection keeps empty buffers. */
};

const char *const stomp_subprotocols[] = {"v12.stomp", "v11.stomp", "v10.stomp", NULL};

/* --- Timers. Each returns UINT64_MAX if it is not running. --- */

static uint64_t next_beat_ms(const struct stomp_session *s)
{
    return s->send_beat_ms && !stomp_output_size(s) ? s->sent_ms + s->send_beat_ms / 2 : UINT64_MAX;
}

/* The socket is not read while a frame waits, so silence then says nothing about the client. */
static uint64_t silence_limit_ms(const struct stomp_session *s)
{
    if (!s->expect_beat_ms || s->stalled) return UINT64_MAX;
    return s->received_ms + (uint64_t)MISSED_BEATS_MAX * s->expect_beat_ms + BEAT_GRACE_MS;
}

static uint64_t unless_zero(uint64_t at_ms)
{
    return at_ms ? at_ms : UINT64_MAX;
}

static uint64_t deadline_ms(const struct session *session)
{
    const struct stomp_session *s = stomp_of(session);
    if (s->phase != STOMP_RUNNING) return s->phase == STOMP_CLOSED ? UINT64_MAX : s->phase_ends_ms;
    const uint64_t timers[] = {next_beat_ms(s), silence_limit_ms(s), unless_zero(s->receipts.check_at_ms),
                               unless_zero(s->trim_at_ms), access_deadline_ms(&s->principal)};
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i < sizeof timers / sizeof *timers; i++)
        if (timers[i] < first) first = timers[i];
    return first;
}

/* Frees the buffers that are empty, or all of them. */
static void free_buffers(struct stomp_session *s, bool all)
{
    struct buf *buffers[] = {&s->input.bytes, &s->output.bytes, &s->writing, &s->receipts.ids.bytes};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++)
        if (all || !buffers[i]->size) buf_close(buffers[i]);
    buf_close(&s->table);
    buf_close(&s->properties);
    stomp_decoder_close(&s->decoder);
}

static void registry_changed(struct session *session, uint64_t now_ms)
{
    struct stomp_session *s = stomp_of(session);
    struct refusal refusal;
    if (s->phase == STOMP_RUNNING && access_check_connection(&s->principal, now_ms, &refusal) != RULE_DONE)
        stomp_close(session, REFUSED_BY_SITE, refusal_reason(&refusal), now_ms);
}

static void tick_running(struct stomp_session *s)
{
    if (s->now_ms >= unless_zero(s->trim_at_ms)) {
        free_buffers(s, false);
        stomp_acks_trim(s);
        s->trim_at_ms = 0;
    }
    if (s->now_ms >= next_beat_ms(s)) {
        buf_put_u8(&s->output.bytes, '\n');
        stomp_emit(s, s->output.bytes.size - 1);
    }
    if (s->now_ms >= unless_zero(s->receipts.check_at_ms)) stomp_check_publishes(s);
    if (s->now_ms >= access_deadline_ms(&s->principal)) registry_changed(&s->session, s->now_ms);
    if (s->now_ms >= silence_limit_ms(s)) stomp_drop(s, "missed heart-beats from the STOMP client");
}

static void tick(struct session *session, uint64_t now_ms)
{
    struct stomp_session *s = stomp_of(session);
    s->now_ms = now_ms;
    if (now_ms < deadline_ms(session)) return;
    if (s->phase == STOMP_RUNNING) tick_running(s);
    else if (s->phase == STOMP_LEAVING) stomp_finish_leaving(s);
    else stomp_fail(s, "Login timeout", "The STOMP login took longer than %u ms", s->settings->login_timeout_ms);
}

/* --- Events --- */

static void turn_end(struct session *session, uint64_t now_ms)
{
    struct stomp_session *s = stomp_of(session);
    s->now_ms = now_ms;
    stomp_flush_receipts(s);
    stomp_readers_deliver(s);
    if (s->channel) stomp_acks_flush(s);
    bool has_buffers = s->input.bytes.capacity || s->output.bytes.capacity || s->writing.capacity;
    if (has_buffers && !s->trim_at_ms) s->trim_at_ms = now_ms + TRIM_INTERVAL_MS;
}

static void drained(struct session *session, uint64_t now_ms)
{
    turn_end(session, now_ms);
    stomp_output(session); /* The caller looks for new bytes in the buffer that it already has. */
}

static void written(struct session *session, uint64_t now_ms)
{
    stomp_of(session)->sent_ms = now_ms;
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    if (channel == STOMP_CHANNEL) confirms_reply(&stomp_of(session)->publisher.confirms, tag, stored);
}

static void block(struct session *session, const char *reason)
{
    stomp_of(session)->alarm = reason != NULL;
}

static void set_tls(struct session *session, const struct session_tls *tls)
{
    access_set_tls(&stomp_of(session)->principal, tls);
}

static bool stalled(const struct session *session)
{
    return stomp_of(session)->stalled;
}

static enum session_state state(const struct session *session)
{
    uint8_t phase = stomp_of(session)->phase;
    return phase == STOMP_CLOSED ? SESSION_CLOSED : phase == STOMP_LEAVING ? SESSION_CLOSING : SESSION_OPEN;
}

/* --- Lifecycle --- */

static void destroy(struct session *session)
{
    struct stomp_session *s = stomp_of(session);
    stomp_abandon(session);
    stomp_acks_close(s);
    stomp_subscriptions_close(s);
    stomp_transactions_close(s);
    publisher_close(&s->publisher);
    counts_close(&s->counts);
    map_u64_close(&s->declared);
    map_u64_close(&s->receipts.refused);
    free_buffers(s, true);
    buf_close(&s->id);
    buf_close(&s->last_frame);
    buf_close(&s->request.receipt);
    buf_close(&s->request.queue_name);
    websocket_destroy(s->websocket);
    access_close(&s->principal);
    mem_free(s->ended);
    mem_free(s);
}

static const struct session_protocol protocol = {
    .reply = stomp_reply,
    .close = stomp_close,
    .registry_changed = registry_changed,
    .info = stomp_info,
    .destroy = destroy,
    .set_tls = set_tls,
    .abandon = stomp_abandon,
    .input = stomp_input,
    .resume = stomp_resume,
    .output = stomp_output,
    .written = written,
    .stalled = stalled,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .state = state,
    .turn_end = turn_end,
    .parted = stomp_parted,
    .confirm = confirm,
    .block = block,
    .deliver = stomp_deliver,
    .piece = stomp_piece,
    .wants_deliveries = stomp_wants_deliveries,
    .drained = drained,
    .consumer_cancelled = stomp_consumer_cancelled,
    .cancel_consumers = stomp_cancel_consumers,
    .next_channel = stomp_next_channel,
    .next_exchange = stomp_next_exchange,
    .next_channel_exchange = stomp_next_channel_exchange,
    .next_channel_queue = stomp_next_channel_queue,
    .next_consumer = stomp_next_consumer,
};

struct session *stomp_session_create(const struct session_settings *settings, const struct stomp_settings *stomp,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms)
{
    struct stomp_session *s = mem_zalloc(sizeof *s);
    s->session.protocol = &protocol;
    s->settings = stomp;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, stomp_list_consumers, s);
    if (stomp->websocket) s->websocket = websocket_create(stomp->websocket);
    s->decoder.frame_max = STOMP_LOGIN_BYTES_MAX;
    s->now_ms = s->received_ms = s->sent_ms = now_ms;
    s->phase_ends_ms = now_ms + stomp->login_timeout_ms;
    map_str_guard(&s->subscription_tags);
    list_init(&s->readers);
    list_init(&s->acks.unused);
    return &s->session;
}
