/* The connection's lifecycle, its timers and its table of functions. */
#include "node/protocols/amqp10/session/internal.h"

enum { TRIM_INTERVAL_MS = 5000 };

const char *const amqp10_subprotocols[] = {"amqp", "AMQPWSB10", NULL};

enum amqp10_detection amqp10_connection_detect(struct slice first_bytes)
{
    uint8_t header[AMQP10_PROTOCOL_HEADER_SIZE] = {'A', 'M', 'Q', 'P', AMQP10_LAYER_SASL, 1, 0, 0};
    bool is_whole = first_bytes.size >= sizeof header;
    if (first_bytes.size) memcpy(header, first_bytes.data, is_whole ? sizeof header : first_bytes.size);
    if (amqp10_protocol_header_read(slice_of(header, sizeof header)) < 0) return AMQP10_NOT_DETECTED;
    return is_whole ? AMQP10_DETECTED : AMQP10_UNDECIDED;
}

/* --- Timers --- */

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    return conn_earlier(conn_earlier(UINT64_MAX, c->check_at_ms), c->request.until_ms);
}

static void free_scratch(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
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
    if (node.kind != AMQP10_ADDRESS_EXCHANGE) return;
    struct slice exchange = amqp10_name_slice(&node.exchange), key;
    uint8_t space[TOPOLOGY_NAME_MAX];
    const struct amqp10_connection *c = link->session->connection;
    if (link->subscription.is_lookup && c->settings->activemq_conventions && slice_is(exchange, AMQP10_TOPIC_EXCHANGE))
        node.syntax = ACTIVEMQ_LIST;
    for (unsigned i = 0; amqp10_address_binding_key(&node, i, space, &key); i++)
        access_recheck_binding(recheck, exchange, key);
}

static void list_consumers(void *connection, struct access_recheck *recheck)
{
    struct amqp10_connection *c = connection;
    if (c->request.begun) access_recheck_repeat(recheck);
    LIST_FOR(&c->turns, turn) {
        struct amqp10_link *link;
        uint64_t id;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->consumers, &at, &id));) {
            if (link->state == AMQP10_ATTACHING) access_recheck_repeat(recheck);
            if (!amqp10_link_is_open(link)) continue;
            list_consumer(link, recheck);
            const struct refusal *refusal = access_recheck_take_refusal(recheck);
            if (refusal) amqp10_link_detach(link, amqp10_fault_of(refusal));
        }
    }
}

static void registry_changed(struct session *session, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    struct refusal refusal;
    if (c->conn.phase == CONN_RUNNING && access_check_connection(&c->principal, now_ms, &refusal) != RULE_DONE &&
        !conn_defers_close(&c->conn, refusal_reason(&refusal)))
        amqp10_force_close(session, refusal.code, refusal_reason(&refusal), now_ms);
}

static void tick(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    if (conn_is_due(conn, c->check_at_ms)) amqp10_check_publishes(c);
}

static void time_out(struct conn *conn, bool is_silent)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    if (!is_silent) {
        conn_drop(conn, "handshake timeout");
        return;
    }
    if (c->backend->lost) c->backend->lost(c->backend->self);
    amqp10_fail(c, FAULT(CONDITION_LIMIT_EXCEEDED, "no frame received from the client within the idle timeout"));
}

/* --- Events --- */

static void turn_end(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    c->filters_until_ms = 0;
    LIST_FOR(&c->turns, turn) {
        struct amqp10_session *s = amqp10_session_at(turn);
        amqp10_flush_confirms(s);
        amqp10_flush_waiting(s);
        amqp10_readers_deliver(s);
        deliveries_flush(&s->deliveries);
        amqp10_flush_credit(s);
    }
    if (!list_empty(&c->turns)) { /* Otherwise the first session could keep the output full for itself. */
        struct list *first = c->turns.next;
        list_remove(first);
        list_append(&c->turns, first);
    }
}

static void confirm(struct session *session, uint16_t channel, uint64_t tag, bool stored)
{
    struct amqp10_session *s = amqp10_session_of(session, channel);
    if (s) confirms_reply(&s->publisher.confirms, tag, stored);
}

static void alarm_changed(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    if (!c->conn.alarm) c->blocked_by_alarm = false;
    if (!c->conn.alarm) c->alarm_bytes = 0;
    LIST_FOR(&c->turns, turn) amqp10_session_adjust_window(amqp10_session_at(turn));
}

static size_t unfinished_bytes(const struct conn *conn)
{
    const struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    return c->partial_bytes + (c->blocked_by_alarm ? c->transaction_bytes : 0);
}

static bool owes_replies(const struct conn *conn)
{
    LIST_FOR(&amqp10_connection_of(&conn->session)->turns, turn) {
        const struct amqp10_session *s = amqp10_session_at(turn);
        if (s->channel && confirms_outstanding(&s->publisher.confirms)) return true;
    }
    return false;
}

static bool is_holding(const struct session *session, uint16_t channel)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    return s && !list_empty(&s->waiting);
}

/* --- Lifecycle --- */

static void destroy(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    LIST_FOR_SAFE(&c->turns, turn) amqp10_session_destroy(amqp10_session_at(turn));
    struct buf *buffers[] = {&c->request.reply_text, &c->mechanism, &c->container, &c->client_properties};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
    free_scratch(conn);
    map_u64_close(&c->sessions);
    counts_close(&c->counts);
}

static const uint8_t empty_frame[] = {0, 0, 0, 8, 2, 0, 0, 0};

const struct conn_protocol amqp10_protocol = {
    .destroy = destroy,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = owes_replies,
    .step = amqp10_step,
    .skim = amqp10_skim,
    .unfinished_bytes = unfinished_bytes,
    .release = amqp10_release,
    .alarm_changed = alarm_changed,
    .trim = free_scratch,
    .trim_ms = TRIM_INTERVAL_MS,
    .heartbeat = {empty_frame, sizeof empty_frame},
    .session.reply = amqp10_reply,
    .session.close = amqp10_force_close,
    .session.registry_changed = registry_changed,
    .session.info = amqp10_info,
    .session.parted = conn_parted,
    .session.close_progressed = conn_close_progressed,
    .session.confirm = confirm,
    .session.deliver = amqp10_deliver,
    .session.credit = amqp10_credit,
    .session.is_holding = is_holding,
    .session.piece = amqp10_piece,
    .session.idle_reader = amqp10_idle_reader,
    .session.wants_deliveries = amqp10_wants_deliveries,
    .session.consumer_cancelled = amqp10_consumer_cancelled,
    .session.cancel_consumers = amqp10_cancel_consumers,
    .session.queues_deleted = amqp10_queues_deleted,
    .session.next_channel = amqp10_next_channel,
    .session.next_exchange = amqp10_next_exchange,
    .session.channel_counts = amqp10_channel_counts,
    .session.next_consumer = amqp10_next_consumer,
    CONN_SESSION_FUNCTIONS,
};

struct session *amqp10_connection_create(const struct session_settings *settings, const struct amqp10_settings *amqp10,
                                         const struct backend *backend, const char *peer, bool peer_is_loopback,
                                         uint64_t now_ms)
{
    struct amqp10_connection *c = mem_zalloc(sizeof *c);
    c->settings = amqp10;
    c->backend = backend;
    access_init(&c->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&c->principal, list_consumers, c);
    c->frame_max =
        settings->initial_frame_max > AMQP10_LOGIN_FRAME_MAX ? settings->initial_frame_max : AMQP10_LOGIN_FRAME_MAX;
    c->client_frame_max = AMQP10_LOGIN_FRAME_MAX;
    conn_init(&c->conn, &amqp10_protocol, &c->principal, amqp10->websocket, settings->handshake_timeout_ms, now_ms);
    list_init(&c->turns);
    list_init(&c->ending);
    list_init(&c->detaching);
    return &c->conn.session;
}
