/* Sends deliveries in the order in which they arrive.
 *
 * A delivery waits while the client's window or the output is full. A PUBLISH at QoS 2 is gated until its packet ID is
 * committed, and so are the packets behind it. */
#include "node/protocols/mqtt/session/copies.h"

enum { ALIAS_SIZE_MAX = 5 /* bytes by which a Topic Alias can lengthen a packet, with its two lengths */ };

struct waiting_delivery {
    struct list link;
    struct session_delivery delivery; /* Its content borrows from `bytes`. */
    struct buf bytes;
    struct output_hold large_body;
    uint64_t since_ms; /* 0: it has arrived in this turn, whose time is not known yet. */
    bool was_refused;  /* An attempt to send it has failed. */
};

/* What has to be done when a PUBLISH enters the output. */
struct sent {
    uint64_t dseq;
    uint32_t group;
    bool is_own;   /* It comes from the session's queue. */
    bool is_final; /* It has QoS 0. */
};

struct gated_packet {
    struct list link;
    struct buf bytes;
    struct output_hold large_body;
    struct sent sent;
    bool awaits_commit;
};

/* --- Sending --- */

static void emit(struct mqtt_session *s, size_t start, const struct output_hold *large_body, struct sent sent)
{
    uint64_t position = conn_output_end(&s->conn) - (s->conn.output.size - start);
    if (large_body->body) conn_emit_with_body(&s->conn, start, *large_body, slice_str(""));
    else mqtt_emit(s, start);
    conn_delivered(&s->conn);
    if (sent.is_own) s->sending.last_sent = sent.dseq;
    if (sent.is_final) conn_auto_ack(&s->conn, &s->deliveries, sent.group, sent.dseq, position);
}

static void send_or_gate(struct mqtt_session *s, const struct mqtt_message *m, const struct mqtt_flight *f,
                         struct blob *blob, struct sent sent)
{
    struct output_hold body = {0};
    if (conn_is_large(m->payload)) body = output_hold_create(&s->conn.session.account, m->payload, blob);
    bool awaits_commit = f && f->state == MQTT_RECORDING_ID;
    size_t start = s->conn.output.size;
    if (!awaits_commit && list_empty(&s->sending.gated)) {
        (body.body ? mqtt_put_publish_head : mqtt_put_publish)(&s->conn.output, s->version, m, f ? f->id : 0);
        emit(s, start, &body, sent);
        return;
    }
    struct gated_packet *g = mem_alloc(sizeof *g);
    *g = (struct gated_packet){.large_body = body, .sent = sent, .awaits_commit = awaits_commit};
    (body.body ? mqtt_put_publish_head : mqtt_put_publish)(&g->bytes, s->version, m, f ? f->id : 0);
    list_append(&s->sending.gated, &g->link);
    s->sending.gated_bytes += g->bytes.size + body.size;
}

static void free_gated(struct mqtt_session *s, struct gated_packet *g)
{
    s->sending.gated_bytes -= g->bytes.size + g->large_body.size;
    list_remove(&g->link);
    buf_close(&g->bytes);
    mem_free(g);
}

void mqtt_open_gate(struct mqtt_session *s)
{
    bool is_first = true;
    LIST_FOR_SAFE(&s->sending.gated, link) {
        struct gated_packet *g = LIST_ITEM(link, struct gated_packet, link);
        size_t start = s->conn.output.size;
        if (g->awaits_commit && !is_first) return;
        is_first = false;
        buf_put_slice(&s->conn.output, buf_slice(&g->bytes));
        emit(s, start, &g->large_body, g->sent);
        free_gated(s, g);
    }
}

static void use_alias(struct mqtt_session *s, struct mqtt_message *m)
{
    bool is_known;
    if (mqtt_publish_size(s->version, m) + ALIAS_SIZE_MAX > s->sending.packet_size_max) return;
    uint16_t alias = mqtt_assign_alias(s, m->topic, &is_known);
    if (!alias) return;
    mqtt_put_number(&s->properties, MQTT_TOPIC_ALIAS, alias);
    m->properties.bytes = buf_slice(&s->properties);
    if (is_known) m->topic.size = 0;
}

bool mqtt_window_takes(const struct mqtt_session *s, uint8_t qos, const struct mqtt_flight *reserved)
{
    return !qos || (mqtt_in_flight(s) < s->sending.window && (reserved || s->sending.flights.count < UINT16_MAX));
}

/* A copy of a retained message has the group 0, because it comes from no queue. */
struct mqtt_flight *mqtt_send_publish(struct mqtt_session *s, const struct mqtt_consumer *c,
                                      const struct session_delivery *d, struct mqtt_message m,
                                      struct mqtt_flight *reserved)
{
    struct mqtt_flight *f = m.qos ? mqtt_flight_begin(s, c, d, m.qos, reserved) : NULL;
    if (s->sending.alias_max) use_alias(s, &m);
    send_or_gate(s, &m, f, d->blob, (struct sent){d->dseq, d->group, d->group && !c->share.size, !m.qos});
    deliveries_count(&s->deliveries, d, c->queue, c->counts, !m.qos);
    return f;
}

enum dispatched { DISPATCHED, HELD /* by the window, or behind retained messages */, NEEDS_PERMISSION };

static enum dispatched send_or_drop(struct mqtt_session *s, const struct mqtt_consumer *c,
                                    const struct session_delivery *d, bool has_expired)
{
    struct mqtt_sending *out = &s->sending;
    struct mqtt_name space;
    struct mqtt_message m;
    if (!c) { /* Its shared subscription has ended, so it is another member's. */
        deliveries_settle(&s->deliveries, d->group, d->dseq, SETTLE_UNSEEN);
        return DISPATCHED;
    }
    struct mqtt_flight *f = out->reserved.count && !c->share.size ? map_u64_get(&out->reserved, d->place) : NULL;
    if (has_expired && !f) { /* The queue removes it, with a dead letter if it has an exchange for that. */
        deliveries_settle(&s->deliveries, d->group, d->dseq, SETTLE_UNSEEN);
        return DISPATCHED;
    }
    enum rule_result result = mqtt_compose(s, c, d, f ? f->recorded_qos : 0, &space, &m);
    if (result == RULE_WAIT) return NEEDS_PERMISSION;
    if (result == RULE_REFUSED) {
        if (f) mqtt_flight_drop(s, mqtt_flight_begin(s, c, d, f->recorded_qos, f));
        else deliveries_settle(&s->deliveries, d->group, d->dseq, SETTLE_ACK);
        return DISPATCHED;
    }
    if (!mqtt_window_takes(s, m.qos, f)) return HELD;
    if (s->copies && !c->share.size) mqtt_copies_note_delivery(s, d, &m);
    mqtt_send_publish(s, c, d, m, f);
    return DISPATCHED;
}

static enum dispatched dispatch(struct mqtt_session *s, const struct session_delivery *d, bool has_expired)
{
    const struct mqtt_consumer *c = mqtt_consumer_by_id(s, d->consumer);
    bool is_own = c && !c->share.size;
    if (is_own && s->copies && mqtt_copies_are_due(s)) return HELD;
    enum dispatched result = send_or_drop(s, c, d, has_expired);
    s->sending.dispatched += is_own && result == DISPATCHED;
    return result;
}

/* --- Waiting --- */

bool mqtt_may_send(const struct mqtt_session *s)
{
    if (s->conn.phase != CONN_RUNNING || s->ending_text || s->request.holds_deliveries) return false;
    if (!conn_wants_deliveries(&s->conn.session)) return false;
    return conn_output_size(&s->conn) + s->sending.gated_bytes < conn_high_water(&s->conn);
}

void mqtt_deliver(struct session *session, uint16_t channel, const struct session_delivery *d)
{
    struct mqtt_session *s = mqtt_of(session);
    if (channel != MQTT_CHANNEL || !s->channel) return;
    const struct mqtt_consumer *c = mqtt_consumer_by_id(s, d->consumer);
    if (c && !c->share.size) mqtt_copies_note_arrival(s, d);
    if (list_empty(&s->sending.waiting) && mqtt_may_send(s) && dispatch(s, d, false) == DISPATCHED) return;
    struct waiting_delivery *w = mem_alloc(sizeof *w);
    *w = (struct waiting_delivery){.delivery = *d};
    if (conn_is_large(d->content.body)) {
        w->large_body = conn_hold_body(&s->conn, d, d->content.body);
        w->delivery.content.body.size = 0;
    }
    content_encode(&w->bytes, &w->delivery.content);
    CHECK(content_decode(buf_slice(&w->bytes), &w->delivery.content));
    list_append(&s->sending.waiting, &w->link);
    s->sending.waiting_bytes += w->bytes.size + w->large_body.size;
}

bool mqtt_is_holding(const struct session *session, uint16_t channel)
{
    return channel == MQTT_CHANNEL && mqtt_of(session)->sending.waiting_bytes >= MQTT_WAITING_MAX;
}

static void free_waiting(struct mqtt_session *s, struct waiting_delivery *w)
{
    s->sending.waiting_bytes -= w->bytes.size + w->large_body.size;
    list_remove(&w->link);
    buf_close(&w->bytes);
    output_hold_release(&w->large_body);
    mem_free(w);
}

static void note_arrivals(struct mqtt_session *s)
{
    struct list *waiting = &s->sending.waiting;
    for (struct list *link = waiting->previous; link != waiting; link = link->previous) {
        struct waiting_delivery *w = LIST_ITEM(link, struct waiting_delivery, link);
        if (w->since_ms) return;
        w->since_ms = s->conn.now_ms;
    }
}

/* Each attempt reads the whole body, so one that is in a file is not tried in every turn. */
static bool is_worth_trying(struct mqtt_session *s, const struct waiting_delivery *w)
{
    if (!w->was_refused || !w->large_body.body || output_hold_blob(&w->large_body)) return true;
    return mqtt_in_flight(s) < s->sending.window && !s->principal.waiting && !(s->copies && mqtt_copies_are_due(s));
}

static void dispatch_waiting(struct mqtt_session *s)
{
    LIST_FOR_SAFE(&s->sending.waiting, link) {
        struct waiting_delivery *w = LIST_ITEM(link, struct waiting_delivery, link);
        struct session_delivery d = w->delivery;
        d.blob = output_hold_blob(&w->large_body);
        uint64_t waited_ms = s->conn.now_ms > w->since_ms ? s->conn.now_ms - w->since_ms : 0;
        bool has_expired = d.expires && waited_ms > d.ready_left;
        if (d.expires) d.ready_left = has_expired ? 0 : d.ready_left - waited_ms;
        if (!mqtt_may_send(s) || !is_worth_trying(s, w)) return;
        struct output_view body;
        if (!output_view_open(&body, &w->large_body, 0, w->large_body.size)) return;
        if (w->large_body.body) d.content.body = body.bytes;
        enum dispatched result = dispatch(s, &d, has_expired);
        /* A later reply to this wait, or to that of a packet, leads to another turn. */
        if (result == NEEDS_PERMISSION && !s->ending_text && !s->principal.waiting && !access_wait(&s->principal))
            result = dispatch(s, &d, has_expired);
        output_view_close(&body);
        w->was_refused = result != DISPATCHED;
        if (w->was_refused) return;
        free_waiting(s, w);
    }
}

void mqtt_send_waiting(struct mqtt_session *s)
{
    note_arrivals(s);
    do dispatch_waiting(s);
    while (mqtt_copies_send(s));
}

void mqtt_deliveries_close(struct mqtt_session *s)
{
    LIST_FOR_SAFE(&s->sending.waiting, link) free_waiting(s, LIST_ITEM(link, struct waiting_delivery, link));
    LIST_FOR_SAFE(&s->sending.gated, link) {
        struct gated_packet *g = LIST_ITEM(link, struct gated_packet, link);
        struct output_hold body = g->large_body;
        free_gated(s, g);
        output_hold_release(&body);
    }
}
