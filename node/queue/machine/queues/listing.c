/* What listings and metrics ask a machine. */
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/single_active.h"
#include "node/queue/machine/streams/streams.h"

static void add_level(const struct level *l, struct queue_stat *s)
{
    s->memory += l->memory;
    s->memory_ready += l->memory_ready;
    s->memory_bytes += l->memory_bytes;
}

static void fill(const struct queue_machine *m, const struct queue *q, struct queue_stat *s)
{
    *s = (struct queue_stat){.id = q->id,
                             .ready = q->ready,
                             .unacked = q->unacked,
                             .ready_bytes = q->ready_bytes,
                             .unacked_bytes = q->unacked_bytes,
                             .delayed = q->delayed_count,
                             .delayed_bytes = q->delayed_bytes,
                             .consumers = q->consumer_count,
                             .dead_letters_pending = q->parts.pending + queue_remnant_messages(m, q->id),
                             .capacity_permille = (uint64_t)(capacity_of(m, q) * 1000 + 0.5),
                             .deliveries_paused = q->settings.deliveries_paused,
                             .publishes_paused = q->settings.publishes_paused,
                             .counts = q->counts,
                             .ledger = ledger_of_queue(q)};
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i]) add_level(q->levels[i], s);
    s->held_bytes = sizeof *q + mem_owner_bytes(&q->parts.owner->memory) + s->memory_bytes;
    queue_stream_add_stat(q, s);
}

bool queue_machine_stat(const struct queue_machine *m, uint64_t id, struct queue_stat *s)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    if (q) fill(m, q, s);
    return q != NULL;
}

const struct queue_settings *queue_machine_settings(const struct queue_machine *m, uint64_t id)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    return q ? &q->settings : NULL;
}

unsigned queue_machine_priorities(const struct queue_machine *m, uint64_t id, uint64_t ready[QUEUE_PRIORITIES_MAX])
{
    const struct queue *q = map_u64_get(&m->queues, id);
    for (unsigned i = 0; q && i < q->level_count; i++) ready[i] = q->levels[i] ? q->levels[i]->ready : 0;
    return q ? q->level_count : 0;
}

size_t queue_machine_count(const struct queue_machine *m)
{
    return m->queueing->remnants.count ? queue_order_position(m, REMNANT_FIRST_ID) : m->queue_count;
}

bool queue_machine_sum(const struct queue_machine *m, uint64_t *cursor, size_t count_max, struct queue_stat *sum)
{
    struct queue_stat one;
    size_t at = queue_order_position(m, *cursor), end = queue_machine_count(m);
    for (; at < end && count_max--; at++) {
        fill(m, m->order[at], &one);
        *cursor = one.id + 1;
        if (m->order[at]->settings.is_log) one.ready = one.ready_bytes = 0; /* what a log keeps is no backlog */
        one.id = 1;
        for (size_t i = 0; i < sizeof one / sizeof(uint64_t); i++) ((uint64_t *)sum)[i] += ((const uint64_t *)&one)[i];
    }
    return at < end;
}

bool queue_machine_next(const struct queue_machine *m, uint64_t *cursor, struct queue_stat *s)
{
    size_t at = queue_order_position(m, *cursor);
    if (at >= queue_machine_count(m)) return false;
    fill(m, m->order[at], s);
    *cursor = s->id + 1;
    return true;
}

static struct consumer_stat stat_of_consumer(const struct queue *q, const struct consumer *c)
{
    return (struct consumer_stat){.port = c->port->base.id,
                                  .consumer = c->id,
                                  .tag = c->tag,
                                  .prefetch = c->prefetch,
                                  .unacked = c->unacked,
                                  .port_limit = c->port->limit,
                                  .port_held = (uint32_t)c->port->held,
                                  .flags = c->flags,
                                  .priority = c->priority,
                                  .active = !queue_has_single_active(q) || q->active == c};
}

bool queue_machine_single_active(const struct queue_machine *m, uint64_t queue, struct consumer_stat *active)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q || !queue_has_single_active(q)) return false;
    *active = q->active ? stat_of_consumer(q, q->active) : (struct consumer_stat){0};
    return true;
}

bool queue_machine_next_consumer(const struct queue_machine *m, uint64_t id, uint64_t *cursor, struct consumer_stat *s)
{
    const struct queue *q = map_u64_get(&m->queues, id);
    uint64_t at = 0;
    if (!q) return false;
    LIST_FOR(&q->consumers, link) {
        if (at++ < *cursor) continue;
        *cursor = at;
        *s = stat_of_consumer(q, LIST_ITEM(link, struct consumer, queue_link));
        return true;
    }
    return false;
}
