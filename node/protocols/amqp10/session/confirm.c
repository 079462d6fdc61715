/* The outcomes that publishers get. A message is accepted once all of its queues have stored it. */
#include "base/circular.h"
#include "node/protocols/amqp10/session/internal.h"

enum { RING_MIN = 64 };

struct amqp10_unconfirmed {
    struct amqp10_link *link; /* It is not freed while it has unconfirmed messages. */
    struct amqp10_transaction *transaction;
    uint64_t queue; /* The message's only queue, or 0. */
    uint32_t delivery_id;
    uint8_t role; /* enum amqp10_role */
    bool settled, unroutable;
};

/* An item of the session's `settling`. */
struct settling {
    uint64_t tag_end; /* It waits for the publisher's tags below this one. */
    uint64_t code;
    uint32_t first, last;
};

static struct amqp10_unconfirmed *entry_of(const struct amqp10_session *s, uint64_t tag)
{
    return &s->unconfirmed[tag & (s->unconfirmed_capacity - 1)];
}

static inline void prepare_next_tag(struct amqp10_session *s)
{
    struct amqp10_connection *c = s->connection;
    const struct confirms *confirms = &s->publisher.confirms;
    if (confirms_outstanding(confirms) == s->unconfirmed_capacity)
        s->unconfirmed = circular_grow(s->unconfirmed, sizeof *s->unconfirmed, &s->unconfirmed_capacity, RING_MIN,
                                       confirms->first, confirms->next);
    if (!c->check_at_ms) c->check_at_ms = c->conn.now_ms + c->principal.settings->publish_timeout_ms;
}

void amqp10_publish(struct amqp10_session *s, const struct outgoing *message, struct amqp10_link *link,
                    struct amqp10_transaction *transaction)
{
    struct amqp10_connection *c = s->connection;
    const struct confirms *confirms = &s->publisher.confirms;
    prepare_next_tag(s);
    *entry_of(s, confirms->next) =
        (struct amqp10_unconfirmed){.link = link,
                                    .transaction = transaction,
                                    .queue = message->route->count == 1 ? message->route->targets[0].queue : 0,
                                    .delivery_id = link ? link->arrival.id : 0,
                                    .role = link ? amqp10_role_for(&link->arrival) : AMQP10_AS_RECEIVER,
                                    .settled = link && link->arrival.settled,
                                    .unroutable = publish_is_returned(message)};
    if (link) link->unconfirmed++;
    s->settled_published += link && link->arrival.settled;
    if (message->publish.marks) { /* An earlier outcome may have freed the deduplication key. */
        LIST_FOR(&c->turns, turn) deliveries_flush(&amqp10_session_at(turn)->deliveries);
    }
    publish_send(&s->publisher, message, c->conn.now_ms);
}

void amqp10_settle_when_committed(struct amqp10_session *s, uint32_t first, uint32_t last, uint64_t code)
{
    deliveries_flush(&s->deliveries);
    prepare_next_tag(s);
    publish_await_settlements(&s->publisher, s->connection->conn.now_ms);
    struct settling item = {s->publisher.confirms.next, code, first, last};
    buf_put(&s->settling.bytes, &item, sizeof item);
}

static void send_committed(struct amqp10_session *s)
{
    for (struct settling item; fifo_rest(&s->settling).size; s->settling.taken += sizeof item) {
        memcpy(&item, fifo_rest(&s->settling).data, sizeof item);
        if (item.tag_end > s->publisher.confirms.first) break;
        amqp10_send_disposition(s, AMQP10_AS_SENDER, item.first, item.last, &(struct amqp10_state){.code = item.code});
    }
    fifo_compact(&s->settling);
}

static void send_rejected(struct amqp10_session *s, const struct amqp10_unconfirmed *u)
{
    const struct queue_record *queue = topology_queue_by_id(access_topology(&s->connection->principal), u->queue);
    bool is_full = !u->queue || (queue && !(queue->paused & PAUSE_PUBLISHES));
    struct amqp10_fault fault = {is_full ? CONDITION_LIMIT_EXCEEDED : CONDITION_PRECONDITION_FAILED,
                                 "a queue refused the message because it is full, paused or deleted, or a cancellation came too late"};
    struct buf info = {0}, error = {0};
    if (queue) {
        size_t map = amqp10_open_map(&info);
        amqp10_put_symbol(&info, slice_str("queue"));
        amqp10_text_put(&info, queue->name);
        amqp10_put_symbol(&info, slice_str("reason"));
        amqp10_put_symbol(&info, slice_str(is_full ? "maxlen" : "unavailable"));
        amqp10_close(&info, map, 4);
    }
    amqp10_fault_put(s->connection, &error, fault, buf_slice(&info));
    amqp10_send_disposition(s, u->role, u->delivery_id, u->delivery_id,
                            &(struct amqp10_state){.code = AMQP10_REJECTED, .error = buf_slice(&error)});
    buf_close(&info);
    buf_close(&error);
}

/* Consecutive deliveries that share one disposition. */
struct accepted {
    uint32_t first, count;
    uint8_t role;
};

static void send_accepted(struct amqp10_session *s, struct accepted *range)
{
    if (range->count)
        amqp10_send_disposition(s, range->role, range->first, range->first + range->count - 1,
                                &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    range->count = 0;
}

static void report(struct amqp10_session *s, const struct amqp10_unconfirmed *u, bool stored, struct accepted *range)
{
    bool is_accepted = stored && !u->unroutable;
    /* Some clients cannot handle a range across the wrap of delivery IDs. */
    if (!is_accepted || u->delivery_id != range->first + range->count || !u->delivery_id) send_accepted(s, range);
    if (u->role != range->role) send_accepted(s, range);
    range->role = u->role;
    if (is_accepted && !range->count++) range->first = u->delivery_id;
    if (!stored) send_rejected(s, u);
    if (!stored && !s->shovel_must_resume) s->shovel_must_resume = amqp10_shovel_id(s->connection) != 0;
    if (u->unroutable)
        amqp10_send_disposition(s, u->role, u->delivery_id, u->delivery_id,
                                &(struct amqp10_state){.code = AMQP10_RELEASED});
}

void amqp10_flush_confirms(struct amqp10_session *s)
{
    struct accepted range = {0};
    struct confirm confirm;
    while (s->channel && publish_next_confirm(&s->publisher, &confirm)) {
        const struct amqp10_unconfirmed *u = entry_of(s, confirm.tag);
        if (confirm.outcome == CONFIRM_TIMED_OUT) { /* Every outcome of AMQP 1.0 would be a definite statement. */
            send_accepted(s, &range);
            amqp10_fail(s->connection, FAULT(CONDITION_INTERNAL_ERROR, "a publish timed out because its queues did not "
                                                                       "respond; unsettled messages may still arrive"));
        } else if (!u->transaction) {
            if (!u->settled) report(s, u, confirm.outcome == CONFIRM_STORED, &range);
            else s->settled_stored += confirm.outcome == CONFIRM_STORED;
            u->link->unconfirmed--;
            amqp10_link_grant_credit(u->link);
        }
    }
    send_accepted(s, &range);
    if (s->settling.bytes.size && s->channel) send_committed(s);
}

void amqp10_check_publishes(struct amqp10_connection *c)
{
    struct refusal refusal;
    c->check_at_ms = 0;
    LIST_FOR(&c->turns, turn) {
        struct amqp10_session *s = amqp10_session_at(turn);
        if (s->channel && publish_check_timeouts(&s->publisher, c->conn.now_ms, &refusal) != RULE_DONE)
            amqp10_fail(c, amqp10_fault_of(&refusal));
        amqp10_flush_confirms(s);
        if (confirms_outstanding(&s->publisher.confirms))
            c->check_at_ms = c->conn.now_ms + 1 + c->principal.settings->publish_timeout_ms / CONFIRMS_CHECKS;
    }
}
