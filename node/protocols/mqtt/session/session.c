/* The connection's lifecycle, its timers and its table of functions. */
#include "node/protocols/mqtt/session/copies.h"
#include "node/protocols/mqtt/session/storing.h"

enum { TRIM_INTERVAL_MS = 2000 /* How long an active connection keeps empty buffers. */ };

const char *const mqtt_subprotocols[] = {"mqtt", "mqttv3.1", NULL};

/* --- Timers --- */

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct mqtt_session *s = mqtt_of(&conn->session);
    uint64_t first = conn_earlier(UINT64_MAX, s->inbound.check_at_ms);
    first = conn_earlier(first, mqtt_storing_due_ms(s));
    if (s->copies) first = conn_earlier(first, s->copies->due_ms);
    return conn_earlier(conn_earlier(first, s->request.retry_at_ms), s->sending.acks_due_ms);
}

/* Frees the buffers that are empty, or all of them. */
static void free_buffers(struct mqtt_session *s, bool all)
{
    if (all || !s->inbound.answers.bytes.size) buf_close(&s->inbound.answers.bytes);
    buf_close(&s->stored);
    buf_close(&s->properties);
    mqtt_flights_free(s, all);
}

static void trim(struct conn *conn)
{
    free_buffers(mqtt_of(&conn->session), false);
    mqtt_reset_publisher(mqtt_of(&conn->session));
}

static void tick(struct conn *conn)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    mqtt_flush_or_defer_settlements(s);
    if (conn_is_due(conn, s->request.retry_at_ms)) {
        s->request.retry_at_ms = 0;
        mqtt_request_wake(s);
    }
    mqtt_storing_check(s);
    if (conn_is_due(conn, s->inbound.check_at_ms)) mqtt_check_publishes(s);
    if (s->copies && conn_is_due(conn, s->copies->due_ms)) mqtt_copies_time_out(s);
}

static void time_out(struct conn *conn, bool is_silent)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    if (is_silent)
        mqtt_fail(s, MQTT_KEEP_ALIVE_TIMEOUT, "the client has sent nothing for 1.5 times its keep-alive of %u s",
                  s->keep_alive_s);
    else mqtt_fail(s, MQTT_UNAVAILABLE, "the MQTT login took longer than %u ms", s->settings->login_timeout_ms);
}

/* --- Events --- */

static void turn_end(struct conn *conn)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    mqtt_flush_answers(s);
    mqtt_storing_check(s);
    mqtt_send_waiting(s);
    if (s->channel) mqtt_flush_or_defer_settlements(s);
}

static void flush_auto_acks(struct conn *conn)
{
    mqtt_flush_or_defer_settlements(mqtt_of(&conn->session));
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    struct mqtt_session *s = mqtt_of(session);
    if (channel != MQTT_CHANNEL || s->conn.phase != CONN_RUNNING) return;
    if (mqtt_storing_confirm(s, tag, stored)) return;
    if (!mqtt_flight_confirm(s, tag, stored)) confirms_reply(&s->publisher.confirms, tag, stored);
}

static bool owes_replies(const struct conn *conn)
{
    const struct mqtt_session *s = mqtt_of(&conn->session);
    return s->request.batch || s->request.awaits_reply || confirms_outstanding(&s->publisher.confirms) ||
           fifo_rest(&s->inbound.answers).size;
}

static void set_tls(struct conn *conn, const struct session_tls *tls)
{
    if (tls->client_id.size) buf_set(&mqtt_of(&conn->session)->certified_id, tls->client_id);
}

/* --- Lifecycle --- */

static void destroy(struct conn *conn)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    struct buf *buffers[] = {&s->queue_name, &s->client_properties, &s->certified_id,
                             &s->will_key,   &s->subscriptions,     &s->inbound.received};
    mqtt_request_finish(s);
    mqtt_deliveries_close(s);
    mqtt_copies_close(s);
    mqtt_storing_close(s);
    while (s->consumer_count) mqtt_consumer_remove(s, &s->consumers[s->consumer_count - 1]);
    mqtt_aliases_close(&s->aliases_in);
    mqtt_aliases_close(&s->aliases_out);
    publisher_close(&s->publisher);
    counts_close(&s->counts);
    free_buffers(s, true);
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
}

static const struct conn_protocol protocol = {
    .destroy = destroy,
    .turn_end = turn_end,
    .flush_auto_acks = flush_auto_acks,
    .never_repeats = true,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = owes_replies,
    .step = mqtt_step,
    .skim = mqtt_skim,
    .release = mqtt_release,
    .trim = trim,
    .trim_ms = TRIM_INTERVAL_MS,
    .set_tls = set_tls,
    .ignores_pings = true,
    .session.reply = mqtt_reply,
    .session.close = mqtt_close,
    .session.registry_changed = mqtt_registry_changed,
    .session.info = mqtt_info,
    .session.parted = conn_parted,
    .session.close_progressed = conn_close_progressed,
    .session.confirm = confirm,
    .session.deliver = mqtt_deliver,
    .session.piece = mqtt_take_page,
    .drop_page = mqtt_give_page_back,
    .session.is_holding = mqtt_is_holding,
    .session.wants_deliveries = conn_wants_deliveries,
    .session.consumer_cancelled = mqtt_consumer_cancelled,
    .session.cancel_consumers = mqtt_cancel_consumers,
    .session.next_channel = mqtt_next_channel,
    .session.channel_counts = mqtt_channel_counts,
    .session.next_consumer = mqtt_next_consumer,
    CONN_SESSION_FUNCTIONS,
};

struct session *mqtt_session_create(const struct session_settings *settings, const struct mqtt_settings *mqtt,
                                    const struct backend *backend, const char *peer, bool peer_is_loopback,
                                    uint64_t now_ms)
{
    struct mqtt_session *s = mem_zalloc(sizeof *s);
    s->settings = mqtt;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, mqtt_list_consumers, s);
    conn_init(&s->conn, &protocol, &s->principal, mqtt->websocket, mqtt->login_timeout_ms, now_ms);
    s->sending.packet_size_max = MQTT_LENGTH_MAX;
    list_init(&s->sending.waiting);
    list_init(&s->sending.gated);
    s->deliveries.publisher = &s->publisher;
    return &s->conn.session;
}
