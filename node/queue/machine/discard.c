/* Applies COMMAND_DISCARD. Each kind of message is removed by the file that keeps it, except for queued ones. */
#include "node/queue/machine/discard.h"

#include "node/queue/machine/machine_internal.h"

enum { DISCARD_PAYLOAD_SIZE = 5 * sizeof(uint64_t) + 1 };

void command_discard_encode(struct chunk_writer *w, const struct command_discard *c)
{
    CHECK(c->request);
    CHECK(c->range.count);
    chunk_writer_begin_command(w, 0, COMMAND_DISCARD, DISCARD_PAYLOAD_SIZE);
    buf_put_le64(&w->bytes, c->request);
    buf_put_le64(&w->bytes, c->applied);
    buf_put_u8(&w->bytes, c->range.kind);
    buf_put_le64(&w->bytes, c->range.owner);
    buf_put_le64(&w->bytes, c->range.first);
    buf_put_le64(&w->bytes, c->range.count);
}

bool command_discard_decode(struct slice payload, struct command_discard *c)
{
    struct reader r = reader_of(payload);
    c->request = reader_le64(&r);
    c->applied = reader_le64(&r);
    c->range.kind = reader_u8(&r);
    c->range.owner = reader_le64(&r);
    c->range.first = reader_le64(&r);
    c->range.count = reader_le64(&r);
    bool is_range = c->range.count && c->range.count <= UINT64_MAX - c->range.first;
    return !r.failed && !reader_left(&r) && c->request && c->range.kind <= CONTENT_RETAINED && is_range;
}

/* --- queued messages --- */

/* The deliveries end as if they had never been sent. The leader then tells the port to skip them (node/queue/leader/load.c). */
static void take_back(struct queue_machine *m, struct machine_port *port, const struct content_range *range,
                      struct effects *effects)
{
    const struct unacked_item *item;
    uint64_t unacked = port->unacked;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        uint64_t number = (uint64_t)item->level << CONTENT_PRIORITY_SHIFT | item->number;
        if (item->queue == range->owner && content_range_has(range, number))
            settle_range(m, port, dseq, dseq, SETTLE_UNSEEN, effects);
    }
    if (port->unacked == unacked) return;
    LIST_FOR(&port->consumers, link) stir(m, LIST_ITEM(link, struct consumer, port_link)->queue);
}

static uint64_t discard_queued(struct queue_machine *m, const struct content_range *range, struct effects *effects)
{
    struct queue *q = queue_find(m, range->owner);
    uint8_t level = (uint8_t)(range->first >> CONTENT_PRIORITY_SHIFT);
    struct level *l = q && level < q->level_count ? q->levels[level] : NULL;
    uint64_t number = content_position(CONTENT_QUEUED, range->first), end = number + range->count, removed = 0;
    if (!l || end > l->next) return 0;
    LIST_FOR(&m->ports.order, link) take_back(m, LIST_ITEM(link, struct machine_port, base.link), range, effects);
    retry_between(m, q, level, number, end);
    if (number < l->first_page * PAGE_SLOTS) number = l->first_page * PAGE_SLOTS;
    for (; number < end; number++) {
        struct slot *slot = level_slot(l, number, m->store);
        if (!slot) continue;
        CHECK(slot->state == SLOT_READY);
        queue_discard(m, q, level, number, slot, REMOVED_DAMAGED);
        removed++;
    }
    stir(m, q);
    pump_stirred(m, effects);
    return removed;
}

/* --- the command --- */

/* All other names are never used twice, but positions in a history shift. They still mean what the leader saw only if
 * this entry is the next one, and has not changed any history so far. */
static bool histories_are_unchanged(const struct queue_machine *m, const struct command_discard *c)
{
    return m->entry_index == c->applied + 1 && m->history_dropped_at != m->entry_index;
}

static uint64_t discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    switch (c->range.kind) {
    case CONTENT_QUEUED:
        return discard_queued(m, &c->range, effects);
    case CONTENT_FORWARDED:
        return outbox_discard(m, &c->range, effects);
    case CONTENT_POSTPONED:
        return postponed_discard(m, &c->range);
    case CONTENT_HALF:
        return halves_discard(m, &c->range);
    case CONTENT_RETAINED:
        return mqtt_retained_discard(m, &c->range);
    case CONTENT_HISTORY:
        return histories_are_unchanged(m, c) ? history_discard(m, &c->range) : 0;
    default:
        return log_discard(m, &c->range);
    }
}

void discard_apply(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_discard c;
    if (!command_discard_decode(command->payload, &c)) return;
    machine_begin_accounting(m);
    uint64_t removed = discard(m, &c, effects);
    if (!removed) return;
    m->discard_request = c.request;
    m->discarded = removed;
}

uint64_t queue_machine_discarded(const struct queue_machine *m, uint64_t request)
{
    return m->discard_request == request ? m->discarded : 0;
}

bool queue_machine_stream_prefix(const struct queue_machine *m, uint64_t queue, uint64_t offset,
                                 struct content_range *range)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    const struct trace *t = queue & TRACE_OWNER ? queue_machine_trace(m, queue & ~TRACE_OWNER) : NULL;
    const struct queue_log *l = t ? &t->stored : q ? q->log : NULL;
    const struct log_run *r = l ? log_run_at(l, offset) : NULL;
    if (!r || r->first > offset) return false;
    uint64_t first = log_first(l);
    *range = (struct content_range){CONTENT_STREAM_BATCH, queue, first, run_next(r->run) - first};
    return true;
}
