/* The connection's lifecycle, its timers and its table of functions. */
#include "node/protocols/amqp10/session/internal.h"

enum { TRIM_INTERVAL_MS = 5000, SECOND_MS = 1000 };

const char *const amqp10_subprotocols[] = {"amqp", "AMQPWSB10", NULL};

enum amqp10_detection amqp10_connection_detect(struct slice first_bytes)
{
    uint8_t header[AMQP10_PROTOCOL_HEADER_SIZE] = {'A', 'M', 'Q', 'P', AMQP10_LAYER_SASL, 1, 0, 0};
    bool is_whole = first_bytes.size >= sizeof header;
    if (first_bytes.size) memcpy(header, first_bytes.data, is_whole ? sizeof header : first_bytes.size);
    if (amqp10_protocol_header_read(slice_of(header, sizeof header)) < 0) return AMQP10_NOT_DETECTED;
    return is_whole ? AMQP10_DETECTED : AMQP10_UNDECIDED;
}

/* --- Timers. Each returns UINT64_MAX if it is not running. --- */

static uint64_t next_beat_ms(const struct amqp10_connection *c)
{
    return c->client_idle_ms && !c->output.size ? c->sent_ms + c->client_idle_ms / 3 : UINT64_MAX;
}

/* The socket is not read while a request waits, so silence then says nothing about the client. */
static uint64_t silence_limit_ms(const struct amqp10_connection *c)
{
    uint64_t heartbeat_ms = (uint64_t)c->principal.settings->heartbeat_s * SECOND_MS;
    return heartbeat_ms && !c->stalled ? c->received_ms + heartbeat_ms + SECOND_MS : UINT64_MAX;
}

static uint64_t unless_zero(uint64_t at_ms)
{
    return at_ms ? at_ms : UINT64_MAX;
}

static uint64_t deadline_ms(const struct session *session)
{
    const struct amqp10_connection *c = amqp10_connection_of(session);
    if (c->phase != AMQP10_RUNNING) return c->phase == AMQP10_CLOSED ? UINT64_MAX : c->phase_ends_ms;
    const uint64_t timers[] = {next_beat_ms(c),
                               silence_limit_ms(c),
                               unless_zero(c->check_at_ms),
                               unless_zero(c->trim_at_ms),
                               unless_zero(c->request.until_ms),
                               access_deadline_ms(&c->principal)};
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i < sizeof timers / sizeof *timers; i++)
        if (timers[i] < first) first = timers[i];
    return first;
}

static void free_scratch(struct amqp10_connection *c)
{
    buf_close(&c->message);
    buf_close(&c->scratch);
    amqp10_received_close(&c->received);
}

static void list_consumer(const struct amqp10_link *link, struct access_recheck *recheck)
{
    struct amqp10_address node = link->node;
    access_recheck_read(recheck, RESOURCE_QUEUE, amqp10_name_slice(&link->queue_name));
    /* A subscription that was attached by its name has its topic only in the address. */
    if (link->subscription.is_lookup && amqp10_address_parse(buf_slice(&link->address), true, &node)) return;
    if (node.kind == AMQP10_ADDRESS_EXCHANGE)
        access_recheck_binding(recheck, amqp10_name_slice(&node.exchange), amqp10_name_slice(&node.key));
}

static void list_consumers(void *connection, struct access_recheck *recheck)
{
    struct amqp10_connection *c = connection;
    LIST_FOR(&c->turns, turn) {
        const struct amqp10_link *link;
        uint64_t id;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->consumers, &at, &id));)
            list_consumer(link, recheck);
    }
}

static void registry_changed(struct session *session, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    struct refusal refusal;
    if (c->phase == AMQP10_RUNNING && access_check_connection(&c->principal, now_ms, &refusal) != RULE_DONE)
        amqp10_force_close(session, refusal.code, refusal_reason(&refusal), now_ms);
}

static void tick_running(struct amqp10_connection *c)
{
    if (c->now_ms >= unless_zero(c->trim_at_ms)) {
        if (!c->input.size) buf_close(&c->input);
        if (!c->output.size) buf_close(&c->output);
        free_scratch(c);
        c->trim_at_ms = 0;
    }
    if (c->now_ms >= next_beat_ms(c)) amqp10_send(c, 0, &(struct amqp10_performative){.code = AMQP10_EMPTY});
    if (c->now_ms >= unless_zero(c->check_at_ms)) amqp10_check_publishes(c);
    if (c->now_ms >= access_deadline_ms(&c->principal)) registry_changed(&c->base, c->now_ms);
    if (c->now_ms >= silence_limit_ms(c)) {
        if (c->backend->lost) c->backend->lost(c->backend->self);
        amqp10_fail(c, FAULT(CONDITION_LIMIT_EXCEEDED, "no frame received from the client within the idle timeout"));
    }
}

static void tick(struct session *session, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    c->now_ms = now_ms;
    if (now_ms < deadline_ms(session)) return;
    if (c->phase == AMQP10_RUNNING) tick_running(c);
    else if (c->phase == AMQP10_LEAVING) amqp10_finish_leaving(c);
    else amqp10_drop(c, "handshake timeout");
}

/* --- Events --- */

static void turn_end(struct session *session, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    c->now_ms = now_ms;
    LIST_FOR(&c->turns, turn) {
        struct amqp10_session *s = amqp10_session_at(turn);
        amqp10_flush_confirms(s);
        amqp10_flush_waiting(s);
        amqp10_readers_deliver(s);
        amqp10_flush_settlement(s);
        amqp10_flush_credit(s);
    }
    if (!list_empty(&c->turns)) { /* Otherwise the first session could keep the output full for itself. */
        struct list *first = c->turns.next;
        list_remove(first);
        list_append(&c->turns, first);
    }
    if ((c->input.capacity || c->output.capacity) && !c->trim_at_ms) c->trim_at_ms = now_ms + TRIM_INTERVAL_MS;
}

static struct buf *output(struct session *session)
{
    return &amqp10_connection_of(session)->output;
}

static void written(struct session *session, uint64_t now_ms)
{
    amqp10_connection_of(session)->sent_ms = now_ms;
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    struct amqp10_session *s = amqp10_session_of(session, channel);
    if (s) confirms_reply(&s->publisher.confirms, tag, stored);
}

static void block(struct session *session, const char *reason)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    c->alarm = reason != NULL;
    if (!c->alarm) c->blocked_by_alarm = false;
    if (!c->alarm) c->alarm_bytes = 0;
    LIST_FOR(&c->turns, turn) amqp10_session_adjust_window(amqp10_session_at(turn));
}

static bool is_holding(const struct session *session, uint16_t channel)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    return s && !list_empty(&s->waiting);
}

static void set_tls(struct session *session, const struct session_tls *tls)
{
    access_set_tls(&amqp10_connection_of(session)->principal, tls);
}

static void trust(struct session *session, struct slice owner)
{
    access_trust(&amqp10_connection_of(session)->principal, owner);
}

static bool stalled(const struct session *session)
{
    return amqp10_connection_of(session)->stalled;
}

static enum session_state state(const struct session *session)
{
    uint8_t phase = amqp10_connection_of(session)->phase;
    return phase == AMQP10_CLOSED ? SESSION_CLOSED : phase == AMQP10_LEAVING ? SESSION_CLOSING : SESSION_OPEN;
}

/* --- Lifecycle --- */

static void destroy(struct session *session)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    amqp10_abandon(session);
    LIST_FOR_SAFE(&c->turns, turn) amqp10_session_destroy(amqp10_session_at(turn));
    struct buf *buffers[] = {&c->input,     &c->output,    &c->last_frame,       &c->request.reply_text,
                             &c->mechanism, &c->container, &c->client_properties};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
    free_scratch(c);
    map_u64_close(&c->sessions);
    counts_close(&c->counts);
    websocket_destroy(c->websocket);
    access_close(&c->principal);
    mem_free(c->ended);
    mem_free(c);
}

const struct session_protocol amqp10_protocol = {
    .reply = amqp10_reply,
    .close = amqp10_force_close,
    .registry_changed = registry_changed,
    .info = amqp10_info,
    .destroy = destroy,
    .set_tls = set_tls,
    .trust = trust,
    .abandon = amqp10_abandon,
    .input = amqp10_input,
    .resume = amqp10_resume,
    .output = output,
    .written = written,
    .stalled = stalled,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .state = state,
    .turn_end = turn_end,
    .parted = amqp10_parted,
    .confirm = confirm,
    .block = block,
    .deliver = amqp10_deliver,
    .credit = amqp10_credit,
    .is_holding = is_holding,
    .piece = amqp10_piece,
    .wants_deliveries = amqp10_wants_deliveries,
    .drained = turn_end,
    .consumer_cancelled = amqp10_consumer_cancelled,
    .cancel_consumers = amqp10_cancel_consumers,
    .queues_deleted = amqp10_queues_deleted,
    .next_channel = amqp10_next_channel,
    .next_exchange = amqp10_next_exchange,
    .next_channel_exchange = amqp10_next_channel_exchange,
    .next_channel_queue = amqp10_next_channel_queue,
    .next_consumer = amqp10_next_consumer,
};

struct session *amqp10_connection_create(const struct session_settings *settings, const struct amqp10_settings *amqp10,
                                         const struct backend *backend, const char *peer, bool peer_is_loopback,
                                         uint64_t now_ms)
{
    struct amqp10_connection *c = mem_zalloc(sizeof *c);
    c->base.protocol = &amqp10_protocol;
    c->settings = amqp10;
    c->backend = backend;
    access_init(&c->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&c->principal, list_consumers, c);
    if (amqp10->websocket) c->websocket = websocket_create(amqp10->websocket);
    c->frame_max =
        settings->initial_frame_max > AMQP10_LOGIN_FRAME_MAX ? settings->initial_frame_max : AMQP10_LOGIN_FRAME_MAX;
    c->client_frame_max = AMQP10_LOGIN_FRAME_MAX;
    c->now_ms = c->received_ms = c->sent_ms = now_ms;
    c->phase_ends_ms = now_ms + settings->handshake_timeout_ms;
    list_init(&c->turns);
    list_init(&c->ending);
    list_init(&c->detaching);
    return &c->base;
}
