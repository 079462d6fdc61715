/* Transfers to the client. A message leaves frame by frame, as the client's window and the socket allow. A message on
 * a settled link is acknowledged to its queue only when the kernel has its last frame. */
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/amqp10_delivery.h"

struct transmission {
    struct list order; /* In the session's `waiting`. */
    struct amqp10_link *link;
    struct slice rest;     /* Of a waiting message, the bytes follow this struct. */
    struct output_hold tail; /* The end of a large message, which follows `rest`. */
    size_t response_bytes; /* What it adds to the connection's. */
    uint64_t dseq;
    uint32_t group, delivery_id;
    bool begun;
};

bool amqp10_session_can_send(const struct amqp10_session *s)
{
    return list_empty(&s->waiting) && s->remote_window && amqp10_wants_deliveries(&s->connection->conn.session);
}

static size_t unsent_bytes(const struct transmission *t)
{
    return t->rest.size + t->tail.size;
}

static void send_frame(struct transmission *t)
{
    struct amqp10_link *link = t->link;
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    bool settled = link->settle_mode == AMQP10_SEND_SETTLED;
    if (!t->begun) {
        t->begun = true;
        t->delivery_id = amqp10_begin_delivery(link, t->group, t->dseq);
    }
    struct amqp10_transfer transfer = {.handle = link->handle,
                                       .delivery_id = amqp10_some(t->delivery_id),
                                       .delivery_tag = slice_of(&t->delivery_id, sizeof t->delivery_id),
                                       .message_format = amqp10_some(0),
                                       .settled = settled};
    size_t start = c->conn.output.size;
    uint64_t position = conn_output_end(&c->conn);
    size_t sent =
        amqp10_frame_put_transfer_head(&c->conn.output, s->number, &transfer, unsent_bytes(t), c->client_frame_max);
    size_t copied = sent < t->rest.size ? sent : t->rest.size;
    buf_put(&c->conn.output, t->rest.data, copied);
    t->rest = slice_of(t->rest.data + copied, t->rest.size - copied);
    if (copied == sent) conn_emit(&c->conn, start);
    else conn_emit_with_body(&c->conn, start, output_hold_split(&t->tail, sent - copied), slice_str(""));
    if (t->tail.body && !unsent_bytes(t)) output_hold_release(&t->tail);
    s->next_outgoing_id++;
    s->remote_window--;
    if (settled && !unsent_bytes(t) && s->channel) conn_auto_ack(&c->conn, &s->deliveries, t->group, t->dseq, position);
}

/* Returns true if the whole message has left. */
static bool transmit(struct transmission *t)
{
    const struct amqp10_session *s = t->link->session;
    while (unsent_bytes(t) && s->remote_window && amqp10_wants_deliveries(&s->connection->conn.session)) send_frame(t);
    return !unsent_bytes(t);
}

bool amqp10_link_send(struct amqp10_link *link, struct slice payload, const struct session_delivery *d)
{
    struct amqp10_session *s = link->session;
    struct transmission t = {.link = link, .rest = payload, .dseq = d ? d->dseq : 0, .group = d ? d->group : 0};
    CHECK(link->credit);
    if (link->message_size_max && payload.size > link->message_size_max) {
        amqp10_link_detach(link, FAULT(CONDITION_SIZE_EXCEEDED,
                                       "a message of %zu bytes exceeds the link's max-message-size", payload.size));
        return false;
    }
    link->credit--;
    link->delivery_count++;
    if (d) deliveries_count(&s->deliveries, d, link->queue, link->counts, link->settle_mode == AMQP10_SEND_SETTLED);
    /* The header and the annotations of a queue's message can differ between its consumers. */
    size_t common = !d ? 0 : d->group && d->content.body.size < payload.size ? d->content.body.size : payload.size;
    if (common > OUTPUT_COPIED_MAX) {
        t.rest.size -= common;
        t.tail = conn_hold_body(&s->connection->conn, d, slice_of(payload.data + t.rest.size, common));
    }
    if (list_empty(&s->waiting) && transmit(&t)) return true;
    struct transmission *kept = mem_alloc(sizeof *kept + t.rest.size);
    *kept = t;
    kept->rest.data = memcpy(kept + 1, t.rest.data, t.rest.size);
    list_append(&s->waiting, &kept->order);
    link->waiting++;
    kept->response_bytes = d ? 0 : t.rest.size;
    s->connection->response_bytes += kept->response_bytes;
    return true;
}

void amqp10_deliver(struct session *session, uint16_t channel, const struct session_delivery *d)
{
    struct amqp10_session *s = amqp10_session_of(session, channel);
    if (!s) return;
    struct amqp10_link *link = map_u64_get(&s->consumers, d->consumer);
    struct buf *message = &s->connection->message;
    if (link) link->queue_credit.seen++;
    if (link && link->credit && amqp10_link_is_open(link)) {
        buf_clear(message);
        amqp10_delivery_put(message, d);
        bool is_sent = amqp10_link_send(link, buf_slice(message), d);
        if (conn_is_large(d->content.body)) buf_close(message);
        if (is_sent) return;
    }
    amqp10_settle(s, d->group, d->dseq, SETTLE_UNSEEN);
}

static void discard(struct transmission *t)
{
    t->link->waiting--;
    t->link->session->connection->response_bytes -= t->response_bytes;
    list_remove(&t->order);
    output_hold_release(&t->tail);
    mem_free(t);
}

void amqp10_flush_waiting(struct amqp10_session *s)
{
    LIST_FOR_SAFE(&s->waiting, order) {
        struct transmission *t = LIST_ITEM(order, struct transmission, order);
        struct amqp10_link *link = t->link;
        if (!amqp10_link_is_open(link) || !transmit(t)) return;
        discard(t);
        amqp10_consumer_flush_flow(link);
    }
}

void amqp10_link_drop_waiting(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    if (!link->waiting) return;
    LIST_FOR_SAFE(&s->waiting, order) {
        struct transmission *t = LIST_ITEM(order, struct transmission, order);
        if (t->link != link) continue;
        bool is_tracked = t->begun && link->settle_mode != AMQP10_SEND_SETTLED;
        if (!is_tracked) amqp10_settle(s, t->group, t->dseq, SETTLE_UNSEEN);
        discard(t);
    }
}
