/* The connection's lifecycle, its timers and its table of functions. */
#include "node/protocols/mqtt/session/session_internal.h"

enum { TRIM_INTERVAL_MS = 2000 /* How long an active connection keeps empty buffers. */ };

const char *const mqtt_subprotocols[] = {"mqtt", "mqttv3.1", NULL};

/* --- Timers. Each returns UINT64_MAX if it is not running. --- */

/* The socket is not read while a packet waits, so silence then says nothing about the client. */
static uint64_t silence_limit_ms(const struct mqtt_session *s)
{
    if (!s->keep_alive_s || s->stalled) return UINT64_MAX;
    return s->received_ms + (uint64_t)s->keep_alive_s * MQTT_SECOND_MS * 3 / 2;
}

static uint64_t unless_zero(uint64_t at_ms)
{
    return at_ms ? at_ms : UINT64_MAX;
}

static uint64_t deadline_ms(const struct session *session)
{
    const struct mqtt_session *s = mqtt_of(session);
    if (s->phase != MQTT_RUNNING) return s->phase == MQTT_CLOSED ? UINT64_MAX : s->phase_ends_ms;
    const uint64_t timers[] = {silence_limit_ms(s),
                               unless_zero(s->inbound.check_at_ms),
                               unless_zero(s->trim_at_ms),
                               unless_zero(s->request.retry_at_ms),
                               unless_zero(s->sending.acks_due_ms),
                               access_deadline_ms(&s->principal)};
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i < sizeof timers / sizeof *timers; i++)
        if (timers[i] < first) first = timers[i];
    return first;
}

/* Frees the buffers that are empty, or all of them. */
static void free_buffers(struct mqtt_session *s, bool all)
{
    struct buf *buffers[] = {&s->input.bytes, &s->output.bytes, &s->writing, &s->inbound.answers.bytes};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++)
        if (all || !buffers[i]->size) buf_close(buffers[i]);
    buf_close(&s->stored);
    buf_close(&s->properties);
    mqtt_flights_free(s, all);
}

static void tick_running(struct mqtt_session *s)
{
    if (s->now_ms >= unless_zero(s->trim_at_ms)) {
        free_buffers(s, false);
        mqtt_reset_publisher(s);
        s->trim_at_ms = 0;
    }
    mqtt_flush_or_defer_settlements(s);
    if (s->now_ms >= s->request.retry_at_ms) s->request.retry_at_ms = 0;
    if (s->now_ms >= unless_zero(s->inbound.check_at_ms)) mqtt_check_publishes(s);
    if (s->now_ms >= access_deadline_ms(&s->principal)) mqtt_registry_changed(&s->session, s->now_ms);
    if (s->now_ms >= silence_limit_ms(s))
        mqtt_fail(s, MQTT_KEEP_ALIVE_TIMEOUT, "the client has sent nothing for 1.5 times its keep-alive of %u s",
                  s->keep_alive_s);
}

static void tick(struct session *session, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    s->now_ms = now_ms;
    if (now_ms < deadline_ms(session)) return;
    if (s->phase == MQTT_RUNNING) tick_running(s);
    else if (s->phase == MQTT_LEAVING) mqtt_finish_leaving(s);
    else mqtt_fail(s, MQTT_UNAVAILABLE, "the MQTT login took longer than %u ms", s->settings->login_timeout_ms);
}

/* --- Events --- */

static void turn_end(struct session *session, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    s->now_ms = now_ms;
    mqtt_flush_answers(s);
    mqtt_send_waiting(s);
    if (s->channel) mqtt_flush_or_defer_settlements(s);
    bool has_buffers = s->input.bytes.capacity || s->output.bytes.capacity || s->writing.capacity;
    if (has_buffers && !s->trim_at_ms) s->trim_at_ms = now_ms + TRIM_INTERVAL_MS;
}

static void drained(struct session *session, uint64_t now_ms)
{
    turn_end(session, now_ms);
    mqtt_output(session); /* The caller looks for new bytes in the buffer that it already has. */
}

static void written(struct session *session, uint64_t now_ms)
{
    mqtt_of(session)->now_ms = now_ms;
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    struct mqtt_session *s = mqtt_of(session);
    if (channel != MQTT_CHANNEL || s->phase != MQTT_RUNNING) return;
    if (!mqtt_flight_confirm(s, tag, stored)) confirms_reply(&s->publisher.confirms, tag, stored);
}

static void block(struct session *session, const char *reason)
{
    struct mqtt_session *s = mqtt_of(session);
    s->alarm = reason != NULL;
    if (s->blocked_by_alarm && !s->alarm && s->phase == MQTT_RUNNING) s->stalled = true;
}

static void set_tls(struct session *session, const struct session_tls *tls)
{
    struct mqtt_session *s = mqtt_of(session);
    access_set_tls(&s->principal, tls);
    if (tls->client_id.size) buf_set(&s->certified_id, tls->client_id);
}

static bool stalled(const struct session *session)
{
    return mqtt_of(session)->stalled;
}

static enum session_state state(const struct session *session)
{
    uint8_t phase = mqtt_of(session)->phase;
    return phase == MQTT_CLOSED ? SESSION_CLOSED : phase == MQTT_LEAVING ? SESSION_CLOSING : SESSION_OPEN;
}

/* --- Lifecycle --- */

static void destroy(struct session *session)
{
    struct mqtt_session *s = mqtt_of(session);
    struct buf *buffers[] = {&s->queue_name,    &s->client_properties, &s->certified_id, &s->will_key,
                             &s->subscriptions, &s->inbound.received,  &s->last_packet};
    mqtt_abandon(session);
    mqtt_request_finish(s);
    mqtt_deliveries_close(s);
    while (s->consumer_count) mqtt_consumer_remove(s, &s->consumers[s->consumer_count - 1]);
    mqtt_aliases_close(&s->aliases_in);
    mqtt_aliases_close(&s->aliases_out);
    publisher_close(&s->publisher);
    counts_close(&s->counts);
    free_buffers(s, true);
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
    websocket_destroy(s->websocket);
    access_close(&s->principal);
    mem_free(s->ended);
    mem_free(s);
}

static const struct session_protocol protocol = {
    .reply = mqtt_reply,
    .close = mqtt_close,
    .registry_changed = mqtt_registry_changed,
    .info = mqtt_info,
    .destroy = destroy,
    .set_tls = set_tls,
    .abandon = mqtt_abandon,
    .input = mqtt_input,
    .resume = mqtt_resume,
    .output = mqtt_output,
    .written = written,
    .stalled = stalled,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .state = state,
    .turn_end = turn_end,
    .parted = mqtt_parted,
    .confirm = confirm,
    .block = block,
    .deliver = mqtt_deliver,
    .is_holding = mqtt_is_holding,
    .wants_deliveries = mqtt_wants_deliveries,
    .drained = drained,
    .consumer_cancelled = mqtt_consumer_cancelled,
    .cancel_consumers = mqtt_cancel_consumers,
    .next_channel = mqtt_next_channel,
    .next_exchange = mqtt_next_exchange,
    .next_channel_exchange = mqtt_next_channel_exchange,
    .next_channel_queue = mqtt_next_channel_queue,
    .next_consumer = mqtt_next_consumer,
};

struct session *mqtt_session_create(const struct session_settings *settings, const struct mqtt_settings *mqtt,
                                    const struct backend *backend, const char *peer, bool peer_is_loopback,
                                    uint64_t now_ms)
{
    struct mqtt_session *s = mem_zalloc(sizeof *s);
    s->session.protocol = &protocol;
    s->settings = mqtt;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, mqtt_list_consumers, s);
    if (mqtt->websocket) s->websocket = websocket_create(mqtt->websocket);
    s->now_ms = s->received_ms = now_ms;
    s->phase_ends_ms = now_ms + mqtt->login_timeout_ms;
    s->sending.packet_size_max = MQTT_LENGTH_MAX;
    list_init(&s->sending.waiting);
    list_init(&s->sending.gated);
    s->deliveries.publisher = &s->publisher;
    return &s->session;
}
