/* Acks, rejects, requeues: by ranges of a port's delivery numbers. */
#include "base/circular.h"
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/packing.h"
#include "node/queue/machine/queues/parking.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/queues/unacked_chunks.h"
#include "node/queue/machine/traces/traces.h"
#include "node/queue/machine/transaction_command.h"

enum { WINDOW_CAPACITY_MIN = 16 };

/* --- the receive window --- */

void window_add(struct machine_port *port, uint64_t dseq, uint32_t size)
{
    if (dseq - port->window_from >= port->window_capacity) {
        struct mem_owner *queue = mem_owner_switch_like(port);
        port->window_sizes = circular_grow(port->window_sizes, sizeof *port->window_sizes, &port->window_capacity,
                                           WINDOW_CAPACITY_MIN, port->window_from + 1, dseq);
        mem_owner_switch(queue);
    }
    port->window_sizes[dseq & (port->window_capacity - 1)] = size;
    port->window_bytes += size;
}

void window_received(struct machine_port *port)
{
    if (port->base.received >= port->next_dseq)
        port->base.received = port->next_dseq - 1; /* a peer's fault: it cannot have what was not sent */
    while (port->window_from < port->base.received) {
        port->window_from++;
        port->window_bytes -= port->window_sizes[port->window_from & (port->window_capacity - 1)];
    }
}

/* --- settling --- */

static void put_back(struct queue_machine *m, struct queue *q, const struct unacked_item *item, struct slot *slot)
{
    level_set_ready(q->levels[item->level], item->number, slot);
    if (q->selections) selections_note_return(q, item->level, item->number);
    if (q->fair) fair_note(q, FAIR_RETURNED, item->level, item->number, slot);
    if (q->groups) groups_back(q, item->level, item->number, false);
    q->ready++;
    q->ready_bytes += slot->content.body;
    window_note_arrival(m, q);
    if (slot->expires_ms) queue_update_timer(m, q);
    queue_mark_changed(m, q);
}

/* The time that a consumer has asked for takes the place of the queue's delayed retry. */
static uint64_t delay_of(const struct queue_machine *m, const struct queue *q, const struct unacked_item *item,
                         const struct slot *slot, bool failed)
{
    if (q->settings.delayed_retry == DELAYED_RETRY_IN_ORDER && !item->consumer) failed = false; /* JMS has no get. */
    if (!m->queueing->deliver_at_ms) return retry_delay(q, dedup_place(item->level, item->number), slot, failed);
    uint64_t wall_ms = machine_clock_wall_ms(&m->clock, m->now_ms);
    uint64_t delay_ms = m->queueing->deliver_at_ms > wall_ms ? m->queueing->deliver_at_ms - wall_ms : 0;
    return delay_ms < COMMAND_TIME_MS_MAX ? delay_ms : COMMAND_TIME_MS_MAX;
}

static void requeue(struct queue_machine *m, struct queue *q, const struct unacked_item *item, struct slot *slot,
                    uint8_t outcome, struct effects *effects)
{
    slot->redelivered = true;
    bool only_failures = q->settings.rules & RULE_ONLY_FAILURES_COUNT;
    slot->delivery_count += only_failures ? outcome == SETTLE_FAIL : outcome != SETTLE_RELEASE;
    ages_note_delivery_count(q->levels[item->level], item->number, slot->delivery_count);
    bool limited = q->settings.delivery_limit >= 0 && !q->suspended;
    bool too_often = limited && slot->delivery_count > (uint64_t)q->settings.delivery_limit;
    uint64_t delay_ms = too_often ? 0 : delay_of(m, q, item, slot, outcome == SETTLE_FAIL);
    if (too_often) {
        dead_letter(m, q, item->level, item->number, slot, DEAD_DELIVERY_LIMIT, effects);
        queue_mark_changed(m, q);
    } else if (delay_ms) {
        retry_later(m, q, item->level, item->number, slot, delay_ms, !m->queueing->deliver_at_ms);
        if (q->groups) groups_delayed(q, level_key(q->levels[item->level], item->number));
    } else {
        put_back(m, q, item, slot);
    }
}

static void settle_message(struct queue_machine *m, struct queue *q, const struct unacked_item *item, struct slot *slot,
                           uint8_t outcome, struct effects *effects)
{
    if (outcome == SETTLE_UNSEEN) {
        put_back(m, q, item, slot);
    } else if (outcome == SETTLE_REQUEUE || outcome == SETTLE_FAIL || outcome == SETTLE_RELEASE) {
        requeue(m, q, item, slot, outcome, effects);
    } else if (outcome == SETTLE_REJECT) {
        dead_letter(m, q, item->level, item->number, slot, DEAD_REJECTED, effects);
    } else if (outcome == SETTLE_PARK) {
        queue_park(m, q, item->level, item->number, slot, PARKED_REJECTED, effects);
    } else {
        q->counts.acked++;
        message_remove(m, q, queue_take(q, item->level, item->number, slot), REMOVED_ACKED);
    }
}

static void settle_item(struct queue_machine *m, struct machine_port *port, const struct unacked_item *item,
                        uint8_t outcome, struct effects *effects)
{
    struct queue *q = queue_find(m, item->queue);
    port->unacked--;
    m->queueing->unacked--;
    port->held -= item->consumer != 0;
    struct consumer *c = item->consumer ? consumer_find(port, item->consumer) : NULL;
    if (c && c->queue->id == item->queue) {
        c->unacked--;
        c->settled_ms = m->now_ms;
    }
    struct level *l = q && item->level < q->level_count ? q->levels[item->level] : NULL;
    if (l) packing_note_settlement(m, l, item->number);
    struct slot *slot = l ? level_slot(l, item->number, m->store) : NULL;
    if (!slot) return; /* the queue went meanwhile */
    q->unacked--;
    q->unacked_bytes -= slot->content.body;
    if (port->is_orphan && !--q->orphaned) queue_mark_changed(m, q);
    uint64_t group = 0;
    if (q->has_extras) {
        struct trace_record record = {TRACE_SETTLED, outcome, .position = trace_position(item->level, item->number)};
        if (q->unacked + 1 == (uint64_t)q->settings.max_unacked) queue_mark_changed(m, q);
        if (q->fair) fair_note(q, FAIR_SETTLED, item->level, item->number, slot);
        if (q->groups) group = level_key(q->levels[item->level], item->number);
        if (outcome == SETTLE_RELEASE) record.detail = SETTLE_REQUEUE;
        if (outcome == SETTLE_PARK) record.detail = SETTLE_REJECT;
        if (q->parts.trace) trace_by_client(m, q, port, record);
    }
    if (port->link.id && (outcome == SETTLE_REQUEUE || outcome == SETTLE_FAIL)) { /* This was no failed attempt. */
        slot->redelivered = true;
        outcome = SETTLE_UNSEEN;
    }
    settle_message(m, q, item, slot, outcome, effects);
    if (group) groups_settled(m, q, group); /* after it is back in its place: nothing goes before it */
}

/* This does not use settle_item(), which the compiler would otherwise stop inlining into the loop of acks. */
void settle_disown(struct queue_machine *m, struct machine_port *port, struct unacked_item *item)
{
    struct unacked_item delivery = *item;
    struct queue *q = queue_find(m, item->queue);
    struct slot *slot = queue_slot(m, q, item->level, item->number);
    CHECK(!q->consumer_count);
    CHECK(!port->is_orphan);
    item->queue = 0;
    if (!slot) return;
    uint64_t group = q->groups ? level_key(q->levels[delivery.level], delivery.number) : 0;
    q->unacked--;
    q->unacked_bytes -= slot->content.body;
    if (q->fair) fair_note(q, FAIR_SETTLED, delivery.level, delivery.number, slot);
    put_back(m, q, &delivery, slot);
    if (group) groups_settled(m, q, group);
}

static void prefetch_slots(const struct queue *q, const struct unacked_item *item, uint64_t count)
{
    for (; count--; item++)
        if (item->live && item->queue == q->id) fair_prefetch(q, item->level, item->number);
}

void settle_range(struct queue_machine *m, struct machine_port *port, uint64_t first, uint64_t last, uint8_t outcome,
                  struct effects *effects)
{
    if (last >= port->next_dseq) last = port->next_dseq - 1;
    if (first < port->oldest_chunk * UNACKED_CHUNK) first = port->oldest_chunk * UNACKED_CHUNK;
    if (!first) first = 1;
    for (uint64_t dseq = first; dseq <= last;) {
        uint64_t id = dseq / UNACKED_CHUNK;
        struct unacked_chunk *chunk = unacked_chunk_seek(port, &id, last / UNACKED_CHUNK);
        if (!chunk) break;
        if (dseq < id * UNACKED_CHUNK) dseq = id * UNACKED_CHUNK;
        uint64_t end = (id + 1) * UNACKED_CHUNK;
        if (end > last + 1) end = last + 1;
        if (m->last && m->last->fair && !chunk->omitted)
            prefetch_slots(m->last, &chunk->items[dseq % UNACKED_CHUNK], end - dseq);
        for (; dseq < end; dseq++) {
            struct unacked_item *item = unacked_chunk_find(chunk, dseq);
            if (!item || item->is_prepared) continue;
            item->live = false;
            chunk->live--;
            settle_item(m, port, item, outcome, effects);
        }
        unacked_chunk_trim(port, id);
        dseq = end;
    }
}

void settle_and_deliver(struct queue_machine *m, struct machine_port *port, struct command_settle s,
                        struct effects *effects)
{
    if (s.last < port->next_dseq && s.last > port->base.received)
        port->base.received = s.last; /* what is settled was received */
    window_received(port);
    settle_range(m, port, s.first, s.last, s.outcome, effects);
    m->queueing->deliver_at_ms = 0;
    queues_trim_changed(m, effects);
    machine_port_deliver(m, port, effects);
    queues_deliver_changed(m, effects); /* what came back may go to consumers of other ports */
}

/* Refusals are in ascending order, and the oldest are forgotten. */
static bool may_have_refused_after(const struct port_base *port, uint64_t number)
{
    if (port->applied - number > PORT_REFUSED_KEPT) return true;
    return port->refused_count && port->refused[port->refused_count - 1] > number;
}

void queues_apply_settle(struct queue_machine *m, struct machine_port *port, const struct command *command,
                         struct effects *effects)
{
    struct command_conditional_settle c;
    if (command_settle_decode(command->payload, &c.settle) ||
        (command_conditional_settle_decode(command->payload, &c) && !may_have_refused_after(&port->base, c.confirmed)))
        settle_and_deliver(m, port, c.settle, effects);
}

void settle_modified(struct queue_machine *m, struct machine_port *port, const struct command *command,
                     struct effects *effects)
{
    struct command_modify c;
    const struct unacked_item *item;
    if (!command_modify_decode(command->payload, &c)) return;
    machine_upgrade(
        m,
        MACHINE_VERSION_ACCOUNTING); /* Only then does a manifest have a place for the annotations of a dead letter. */
    if (c.outcome == SETTLE_PARK) machine_upgrade(m, MACHINE_VERSION_1_3);
    for (uint64_t dseq = c.first - 1; c.annotations.size && (item = unacked_next(port, &dseq)) && dseq <= c.last;) {
        struct queue *q = queue_find(m, item->queue);
        if (q) annotations_add(m, q, dedup_place(item->level, item->number), &c);
    }
    m->queueing->deliver_at_ms = c.deliver_at_ms;
    settle_and_deliver(m, port, (struct command_settle){c.outcome, c.first, c.last}, effects);
}
