/* Who gets the next message: prefetch, priorities, single active consumer, the port's window. */
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/annotation_limit.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/traces/traces.h"

bool port_has_room(const struct machine_port *p, const struct queue *q)
{
    uint64_t outstanding = p->next_dseq - 1 > p->base.received ? p->next_dseq - 1 - p->base.received : 0;
    if (outstanding >= PORT_WINDOW_MESSAGES) return false;
    if (p->window.bytes) return window_has_room(p, q);
    return outstanding == 0 || p->window_bytes < PORT_WINDOW_BYTES;
}

/* The active consumer takes no more once one with a higher priority is there ... */
static bool must_yield(const struct queue *q)
{
    return consumer_rank(LIST_ITEM(q->consumers.next, struct consumer, queue_link)) > consumer_rank(q->active);
}

/* ... and hands over when it holds nothing any more: no message overtakes another on the way. */
static void yield(struct queue *q)
{
    if (!queue_has_single_active(q) || !q->active || q->active->unacked || !must_yield(q)) return;
    choose_active(q);
    queue_restart_search(q);
}

/* Such a consumer must not get newer messages while older ones may still return from a transaction. */
static bool keeps_order(const struct consumer *c)
{
    return queue_has_single_active(c->queue) || (c->flags & ATTACH_EXCLUSIVE);
}

bool consumer_can_take(const struct consumer *c)
{
    const struct machine_port *p = c->port;
    if (queue_has_single_active(c->queue) && (c->queue->active != c || must_yield(c->queue))) return false;
    if (c->queue->orphaned && keeps_order(c)) return false;
    if (c->prefetch && c->unacked >= (uint64_t)c->prefetch + c->prepared) return false;
    if ((c->flags & ATTACH_CREDIT) && c->credit.delivered == c->credit.limit) return false;
    if (p->limit && p->held >= p->limit) return false;
    if (p->queueing->unacked_limit && unacked_limit_holds(c)) return false;
    return port_has_room(p, c->queue);
}

/* Full consumers gather at the front of the list, because only a delivery moves one to the back. */
static struct consumer *search_consumer(const struct queue *q, const struct list **last_full)
{
    if (q->is_gated && !gate_is_open(q)) return NULL;
    for (struct list *link = (*last_full)->next; link != &q->consumers; link = link->next) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (consumer_can_take(c)) return c;
        *last_full = link;
    }
    return NULL;
}

struct consumer *next_consumer(const struct queue *q)
{
    const struct list *last_full = &q->consumers;
    return retry_holds_queue(q) ? NULL : search_consumer(q, &last_full);
}

void queue_restart_search(struct queue *q)
{
    q->last_full = &q->consumers;
}

/* Behind the last of its own priority: round robin among equals. */
static void rotate(struct queue *q, struct consumer *c)
{
    if (q->consumer_count < 2) return;
    list_remove(&c->queue_link);
    consumer_insert(q, c);
}

static void tell_time_left(const struct queue_machine *m, struct machine_port *port, uint64_t expires_ms,
                           struct effect *e)
{
    const struct consumer *c = consumer_find(port, e->consumer);
    if (!c || !(c->flags & (ATTACH_CREDIT | ATTACH_TIME_LEFT))) return;
    e->code |= DELIVER_EXPIRES;
    e->deliver.expires_in_ms = expires_ms > m->now_ms ? expires_ms - m->now_ms : 0;
}

static void emit_slot(struct queue_machine *m, struct queue *q, struct machine_port *port, uint64_t dseq,
                      const struct unacked_item *item, const struct slot *slot, struct effects *effects)
{
    struct effect *e = effects_add(effects, EFFECT_DELIVER, port->base.id);
    e->dseq = dseq;
    e->number = dedup_place(item->level, item->number) + 1; /* it keeps that place when it comes again */
    if (q->upgraded && item->number >= q->levels[item->level]->upgrade_next) e->number |= DELIVER_PLACE_AFTER_UPGRADE;
    bool is_before_fork = item->number < q->levels[item->level]->fork_next;
    if (m->fork.id) e->number ^= is_before_fork ? former_histories_id_at(m, q->id, item->level, item->number) : m->fork.id;
    if (port->parts.mqtt)
        e->number = dedup_place(item->level, item->number) + 1; /* Its session's record has this form. */
    e->consumer = item->consumer;
    e->queue = item->queue;
    e->redelivered = slot->redelivered || item->number < q->levels[item->level]->redelivered_below;
    e->code = q->dedup && dedup_holds_keys(q->dedup) ? DELIVER_ACK_AT_ONCE : 0;
    e->deliver.ready_left = q->ready;
    if (m->queueing->unacked_limit) e->code |= DELIVER_ACK_AT_ONCE;
    e->deliver.delivery_count = slot->delivery_count;
    e->content = stored_part(&slot->content);
    e->location = slot->content.where;
    if (slot->expires_ms) tell_time_left(m, port, slot->expires_ms, e);
    if (q->annotated) {
        struct slice annotations = annotations_at(q, dedup_place(item->level, item->number));
        if (annotations.size) e->text = effects_text(effects, annotations);
    }
    if (e->content.blob) effects_hold(effects, e->content.blob);
}

void emit_delivery(struct queue_machine *m, struct machine_port *port, uint64_t dseq, const struct unacked_item *item,
                   struct effects *effects)
{
    struct queue *q = queue_find(m, item->queue);
    struct slot *slot = q && item->level < q->level_count && q->levels[item->level]
                            ? level_slot(q->levels[item->level], item->number, m->store)
                            : NULL;
    if (slot) emit_slot(m, q, port, dseq, item, slot, effects);
}

/* The client may have the message, and another connection may reuse its key, before the session's acknowledgement is
 * applied. If the message is requeued instead, it stays without a key, which can only cause a duplicate. */
void queue_note_auto_ack(const struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number)
{
    if (q->dedup && machine_has(m, SINCE_AUTO_ACKS_FREE_KEYS)) dedup_gone(q->dedup, dedup_place(level, number));
}

uint64_t start_delivery(struct queue_machine *m, struct queue *q, struct machine_port *port, struct consumer *consumer,
                        uint8_t level, uint64_t number, struct slot *slot)
{
    uint64_t dseq = port->next_dseq++;
    struct unacked_item *item = unacked_add(port, dseq);
    *item = (struct unacked_item){.queue = q->id,
                                  .number = number,
                                  .delivered_ms = consumer ? consumer_timeout_start_ms(m, consumer) : m->now_ms,
                                  .consumer = consumer ? consumer->id : 0,
                                  .level = level,
                                  .live = true};
    if (q->settings.rules) priority_note_delivery(q, slot);
    level_set_unacked(q->levels[level], number, slot);
    window_add(port, dseq, slot->content.size);
    port->unacked++;
    m->queueing->unacked++;
    if (q->has_extras) {
        struct trace_record record = {TRACE_DELIVERED, .position = trace_position(level, number)};
        if (consumer) record.text = consumer->tag;
        if (q->gate) gate_note_delivery(m, q);
        if (q->fair) fair_note(q, FAIR_DELIVERED, level, number, slot);
        if (q->groups) groups_delivered(q, port, consumer, level_key(q->levels[level], number));
        if (q->parts.trace) trace_by_client(m, q, port, record);
    }
    if (consumer) {
        port->held++;
        consumer->unacked++;
        if (consumer->flags & ATTACH_CREDIT) consumer->credit.delivered++;
        if (consumer->flags & ATTACH_NO_ACK) queue_note_auto_ack(m, q, level, number);
        consumer_took(m, consumer);
    }
    q->ready--;
    q->ready_bytes -= slot->content.body;
    q->unacked++;
    q->unacked_bytes += slot->content.body;
    m->deliveries++;
    m->delivered_weight += traffic_weight(&slot->content);
    q->counts.delivered++;
    q->counts.got += !consumer;
    q->counts.delivered_no_ack += consumer && (consumer->flags & ATTACH_NO_ACK);
    q->counts.redelivered += slot->redelivered;
    q->counts.read += !slot->content.blob;
    if (queue_is_held(q)) hold_end_if_due(m, q);
    return dseq;
}

/* What comes next, and for whom. First of all: where nobody can take more nothing may happen, because `blocked` spares
 * the call and is not part of the state. */
static bool next_delivery(struct queue_machine *m, struct queue *q, struct group_choice *next)
{
    if (!q->ready || (q->delayed_count && retry_holds_queue(q))) return false;
    next->consumer = search_consumer(q, &q->last_full);
    if (!next->consumer) {
        if (q->gate) gate_wait(m, q);
        else capacity_block(m, q, true);
        return false;
    }
    if (q->has_extras) {
        if (q->selections) return selections_next(m, q, next);
        if (q->groups) return groups_next(m, q, NULL, next);
    }
    return priority_next(m, q, next);
}

bool queue_deliver_next(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    struct group_choice next;
    if (!next_delivery(m, q, &next)) return false;
    uint64_t expires_ms = next.slot->expires_ms;
    bool is_expired = expires_ms && expires_ms < m->now_ms && !selection_excuses_expiry(&next, m->now_ms);
    if (expires_ms && hold_spares(m, q, &next)) is_expired = false;
    else if (expires_ms && pacing_holds_back(m, q, &next, is_expired)) return false;
    if (is_expired) {
        dead_letter(m, q, next.level, next.number, next.slot, DEAD_EXPIRED, effects);
        return true;
    }
    if (q->parts.pending && pacing_waits_for_targets(m, q, &next)) return false;
    if (q->delayed_count && pacing_waits_for_retries(m, q, &next)) return false;
    if (q->annotated && annotation_limit_holds_back(m, q, &next)) return false;
    struct consumer *c = next.consumer;
    if (c->port->window.bytes && !window_admit(c, next.slot, effects)) {
        pacing_undo_choice(q, &next);
        return true;
    }
    if (next.slot->expires_ms && q->reports) delivery_report_send(q, dedup_place(next.level, next.number), effects);
    ages_note_delivery(m, q, &next, effects != NULL);
    uint64_t dseq = start_delivery(m, q, c->port, c, next.level, next.number, next.slot);
    struct unacked_item item = {.queue = q->id, .number = next.number, .consumer = c->id, .level = next.level};
    if (effects) emit_slot(m, q, c->port, dseq, &item, next.slot, effects);
    rotate(q, c);
    return true;
}

static void continue_deliveries(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    yield(q);
    if (q->active_changed) credit_tell_active(q, effects);
    while (q->ready && queue_deliver_next(m, q, effects)) {
    }
    if (!q->ready) return;
    queue_tell_ports_of_backlog(q);
    window_deliver_urgent(m, q, NULL, effects);
}

void queue_deliver(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    queue_restart_search(q);
    continue_deliveries(m, q, effects);
}

/* A publish gives no consumer more room, so consecutive ones share a search. */
void queue_deliver_arrival(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    if (!m->is_publishing || q->search_series != m->publish_series) queue_restart_search(q);
    q->search_series = m->is_publishing ? m->publish_series : 0;
    continue_deliveries(m, q, effects);
}

void queue_mark_changed(struct queue_machine *m, struct queue *q)
{
    if (q->is_changed) return;
    q->is_changed = true;
    m->queueing->changed = mem_grow(m->queueing->changed, &m->queueing->changed_capacity,
                                    m->queueing->changed_count + 1, sizeof *m->queueing->changed);
    m->queueing->changed[m->queueing->changed_count++] = q->id;
}

void queues_trim_changed(struct queue_machine *m, struct effects *effects)
{
    for (size_t i = 0; i < m->queueing->changed_count; i++) {
        struct queue *q = queue_find(m, m->queueing->changed[i]);
        if (q && queue_is_too_long(q)) window_deliver_urgent(m, q, NULL, effects);
        if (q) drop_heads(m, q, effects);
    }
}

void queues_deliver_changed(struct queue_machine *m, struct effects *effects)
{
    queues_trim_changed(m, effects);
    for (size_t i = 0; i < m->queueing->changed_count; i++) {
        struct queue *q = queue_find(m, m->queueing->changed[i]);
        if (!q) continue;
        q->is_changed = false;
        capacity_block(m, q, false);
        queue_deliver(m, q, effects);
        if (q->ordered_until_ms) retry_review_hold(q, effects);
    }
    m->queueing->changed_count = 0;
}

void queue_tell_ports_of_backlog(struct queue *q)
{
    if (q->has_told_ports) return;
    q->has_told_ports = true;
    LIST_FOR(&q->consumers, link) LIST_ITEM(link, struct consumer, queue_link)->port->may_have_backlog = true;
}

/* A channel may consume from thousands of empty queues, and its acks must not visit them all. A changed queue has yet to
 * tell its ports. */
void machine_port_deliver(struct queue_machine *m, struct machine_port *port, struct effects *effects)
{
    if (!port->may_have_backlog && !m->queueing->changed_count) return;
    port->may_have_backlog = false;
    LIST_FOR(&port->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, port_link);
        struct queue *q = c->queue;
        capacity_block(m, q, false);
        if (q->ready) {
            owners_charge_queue(m, q);
            queue_deliver(m, q, effects);
        }
        if (c->credit.draining) credit_continue_drain(c, effects);
        if (consumer_has_backlog(c)) port->may_have_backlog = true;
        else q->has_told_ports = false;
    }
}
