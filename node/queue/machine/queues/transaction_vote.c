/* Decides whether a Raft group can commit its share of a transaction. */
#include "base/hash.h"
#include "base/u64.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/queues/annotation_limit.h"
#include "node/queue/machine/queues/transaction.h"

/* What the messages that have been checked so far would add to a queue that rejects publishes. */
struct demand {
    uint64_t deliverable; /* So many more would go straight to consumers, and need no room. */
    uint64_t messages, bytes;
};

struct tally {
    struct map_u64 demands; /* by queue */
    struct map_u64 halves;  /* See half_would_take(). */
    struct map_u64 keys;    /* hashes of the schedule keys that the transaction itself gives; it owns no values */
    uint64_t recurring;     /* messages */
};

/* --- Messages --- */

/* This errs on the high side if consumers share a limit. The queue then exceeds its own for a moment. */
static uint64_t count_deliverable(const struct queue *q)
{
    uint64_t count = 0;
    if (q->ready || !next_consumer(q)) return 0;
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        uint64_t room = consumer_can_take(c) ? PORT_WINDOW_MESSAGES : 0;
        if (c->prefetch) room = u64_min(room, (uint64_t)c->prefetch + c->prepared - c->unacked);
        if (c->port->limit) room = u64_min(room, c->port->limit - c->port->held);
        if (c->flags & ATTACH_CREDIT) room = u64_min(room, c->credit.limit - c->credit.delivered);
        count += room;
    }
    return count;
}

static bool exceeds(uint64_t amount, int64_t limit)
{
    return limit >= 0 && amount > (uint64_t)limit;
}

static bool has_room(struct queue_machine *m, struct queue *q, uint32_t body, struct map_u64 *demands,
                     struct effects *effects)
{
    const struct queue_settings *s = &q->settings;
    struct demand *d = map_u64_get(demands, q->id);
    if (!d) {
        if (!q->is_blocked_by_clients && queue_lacks_room(q, body)) window_deliver_urgent(m, q, &body, effects);
        d = mem_zalloc(sizeof *d);
        d->deliverable = count_deliverable(q);
        map_u64_set(demands, q->id, d);
    }
    if (exceeds(q->ready + d->messages + 1, s->max_length) ||
        exceeds(q->ready_bytes + d->bytes + body, s->max_length_bytes))
        return false;
    if (d->deliverable) {
        d->deliverable--;
    } else {
        d->messages++;
        d->bytes += body;
    }
    return true;
}

static bool rejects_overflow(const struct queue_settings *s)
{
    return !s->is_log && s->overflow != OVERFLOW_DROP_HEAD && (s->max_length >= 0 || s->max_length_bytes >= 0);
}

/* MQTT's messages can be refused for reasons of their own, so no transaction may have them. */
static bool has_mqtt_store(const struct command_enqueue *c)
{
    struct enqueue_store store;
    if (!c->marks.store_count) return false;
    for (struct reader r = reader_of(c->marks.stores); enqueue_store_next(&r, &store);)
        if (store.kind >= ENQUEUE_STORE_RETAINED) return true;
    return false;
}

static bool can_take_half(struct queue_machine *m, const struct held_command *held, const struct command_enqueue *c,
                          struct tally *tally)
{
    struct content parsed;
    struct stored content = held_command_load(m, held);
    bool can_take = content.blob && content_decode(part_slice(stored_part(&content)), &parsed) &&
                    half_would_take(m, c, &parsed, &tally->halves);
    blob_unref(content.blob);
    return can_take;
}

/* A commit promises that a cancelled message never arrives, so it fails if the cancellation comes too late. */
static bool can_schedule(struct queue_machine *m, const struct enqueue_marks *marks, struct tally *tally)
{
    struct reader stores = reader_of(marks->stores);
    struct enqueue_store store;
    CHECK(enqueue_store_next(&stores, &store));
    uint64_t hash = hash_bytes(marks->schedule.key.data, marks->schedule.key.size, hash_slice(store.exchange));
    if (marks->schedule.action == SCHEDULE_REPLACE) map_u64_set(&tally->keys, hash, tally);
    return map_u64_get(&tally->keys, hash) || delayed_is_available(m, marks);
}

static bool can_store(struct queue_machine *m, const struct port_transaction *t, const struct held_command *held,
                      struct tally *tally, struct effects *effects)
{
    struct command_enqueue c;
    if (!held_command_read_enqueue(t, held, &c) || has_mqtt_store(&c)) return false;
    if (c.marks.half.verb && !can_take_half(m, held, &c, tally)) return false;
    if (c.marks.schedule.action && !can_schedule(m, &c.marks, tally)) return false;
    if (c.marks.schedule.rule.size && !recurring_has_space(m, &c.marks, tally->recurring++)) return false;
    struct reader ids = reader_of(c.queue_ids);
    for (uint32_t i = 0; i < c.queue_count; i++) {
        struct queue *q = queue_find(m, reader_le64(&ids));
        if (!q) continue; /* A subscriber that has left since the message arrived must not fail the commit. */
        if (q->settings.publishes_paused) return false;
        if (q->settings.is_log && !((c.flags & ENQUEUE_MARKED) && c.marks.entry.data)) return false;
        if (!rejects_overflow(&q->settings) || enqueue_is_duplicate(m, q, &c, i)) continue;
        if (!has_room(m, q, held->content.body, &tally->demands, effects)) return false;
    }
    return true;
}

/* --- Settlements --- */

/* A delivery that the queue has taken back may be with another consumer already. A requeue of it loses nothing. */
static bool can_settle(struct machine_port *port, const struct held_command *held)
{
    struct command_settle c;
    if (!held_command_read_settlement(port->transaction, held, &c) || c.last >= port->next_dseq) return false;
    if (c.outcome != SETTLE_ACK && c.outcome != SETTLE_REJECT) return true;
    for (uint64_t dseq = c.first; dseq <= c.last; dseq++)
        if (!unacked_at(port, dseq)) return false;
    return true;
}

static void free_values(struct map_u64 *map)
{
    void *value;
    for (size_t at = 0; (value = map_u64_next(map, &at, NULL));) mem_free(value);
    map_u64_close(map);
}

bool transaction_can_commit(struct queue_machine *m, struct machine_port *port, struct effects *effects)
{
    const struct port_transaction *t = port->transaction;
    struct tally tally = {0};
    bool can_commit = !t->lacks_queue;
    for (size_t i = 0; can_commit && i < t->count; i++) {
        const struct held_command *held = &t->commands[i];
        if (held->type == COMMAND_ENQUEUE) can_commit = can_store(m, t, held, &tally, effects);
        else if (held->type == COMMAND_SETTLE || held->type == COMMAND_MODIFY) can_commit = can_settle(port, held);
        if (held->type == COMMAND_MODIFY && annotation_limit_find_excess(m, port, held_command_head(t, held))) can_commit = false;
    }
    free_values(&tally.demands);
    free_values(&tally.halves);
    map_u64_close(&tally.keys);
    return can_commit;
}

/* --- Promises --- */

void transaction_lock_cancelled(struct queue_machine *m, const struct port_transaction *t)
{
    struct command_enqueue c;
    CHECK(t->id);
    for (size_t i = 0; i < t->count; i++)
        if (held_command_read_enqueue(t, &t->commands[i], &c) && c.marks.schedule.action == SCHEDULE_CANCEL)
            delayed_lock(m, &c.marks, t->id);
}

static bool has_message_for(const struct port_transaction *t, uint64_t queue)
{
    struct command_enqueue c;
    for (size_t i = 0; i < t->count; i++) {
        if (!held_command_read_enqueue(t, &t->commands[i], &c)) continue;
        for (struct reader ids = reader_of(c.queue_ids); reader_left(&ids);)
            if (reader_le64(&ids) == queue) return true;
    }
    return false;
}

bool transactions_have_promised(const struct queue_machine *m, uint64_t queue)
{
    if (!m->queueing->held_disk_bytes) return false;
    LIST_FOR(&m->ports.order, link) {
        const struct port_transaction *t = LIST_ITEM(link, struct machine_port, base.link)->transaction;
        if (t && has_message_for(t, queue)) return true;
    }
    return false;
}
