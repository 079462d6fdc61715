/* Consumers come and go. */
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/queues/transaction.h"

struct consumer *consumer_find(struct machine_port *port, uint32_t id)
{
    if (list_empty(&port->consumers)) return NULL;
    struct consumer *first = LIST_ITEM(port->consumers.next, struct consumer, port_link);
    return first->id == id ? first : map_u64_get(&port->further_consumers, (uint64_t)id + 1);
}

void consumer_join_port(struct machine_port *port, struct consumer *c)
{
    port->may_have_backlog = true;
    if (!list_empty(&port->consumers)) map_u64_set(&port->further_consumers, (uint64_t)c->id + 1, c);
    list_append(&port->consumers, &c->port_link);
}

void consumer_insert(struct queue *q, struct consumer *c)
{
    struct list *at = q->consumers.previous;
    while (at != &q->consumers && consumer_rank(LIST_ITEM(at, struct consumer, queue_link)) < consumer_rank(c))
        at = at->previous;
    list_insert_before(at->next, &c->queue_link);
}

void choose_active(struct queue *q)
{
    q->active_changed = queue_has_single_active(q);
    q->active = list_empty(&q->consumers) ? NULL : LIST_ITEM(q->consumers.next, struct consumer, queue_link);
}

static const char too_many_selectors[] =
    "PRECONDITION_FAILED - the queue has too many consumers with selectors; spread them over several queues";

static uint8_t refusal(const struct queue *q, const struct command_attach *a)
{
    bool alone = a->flags & ATTACH_EXCLUSIVE;
    if (q->exclusive || (alone && (q->consumer_count || q->settings.single_active_consumer))) return REPLY_EXCLUSIVE;
    if (a->selector.size && q->selections && q->selections->consumers >= SELECTION_CONSUMERS_MAX) return REPLY_IN_USE;
    return REPLY_OK;
}

/* A port should never use a consumer's number twice. If it does, the new one answers for what the old one held: so it
 * is after a restore, too. */
static uint32_t held_by(struct machine_port *port, const struct consumer *c)
{
    CHECK(c->port == port);
    uint32_t count = 0;
    uint64_t dseq = 0;
    for (uint64_t left = port->held; left; left--) {
        const struct unacked_item *item = unacked_next(port, &dseq);
        while (item && !item->consumer) item = unacked_next(port, &dseq);
        CHECK(item);
        count += item->consumer == c->id && item->queue == c->queue->id;
    }
    return count;
}

void attach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects)
{
    struct command_attach a;
    bool sound = command_attach_decode(command->payload, &a) && !consumer_find(port, a.consumer);
    struct queue *q = sound ? queue_find(m, a.queue) : NULL;
    if (q && q->unused_told && machine_has(m, SINCE_TOMBSTONES))
        q = NULL; /* Its deletion is under way and cannot be called off. */
    uint8_t code = !sound ? REPLY_INVALID : !q ? REPLY_NOT_FOUND : refusal(q, &a);
    if (!code && (a.flags & ATTACH_MQTT_SESSION) && !mqtt_queue_adopt(m, port, q, effects)) code = REPLY_EXCLUSIVE;
    if (!code && (a.flags & ATTACH_SINGLE_ACTIVE) && !machine_has(m, SINCE_ACTIVE_ON_REQUEST)) code = REPLY_INVALID;
    struct selection *selection = NULL;
    if (!code && a.selector.size) {
        if (machine_has(m, SINCE_SELECTORS)) selection = selection_open(q, a.selector);
        if (!selection) code = REPLY_INVALID;
    }
    struct slice reason = code == REPLY_IN_USE ? slice_str(too_many_selectors) : (struct slice){0};
    port_table_reply(&port->base, command->number, code, NO_RESULT, reason, effects);
    if (code) return;
    owners_charge_objects(m);
    struct consumer *c = mem_zalloc(sizeof *c);
    group_owner_init(&c->groups, c);
    c->port = port;
    c->queue = q;
    c->id = a.consumer;
    c->flags = a.flags;
    c->prefetch = a.prefetch;
    c->priority = a.priority;
    c->timeout_ms = a.timeout_ms;
    c->oldest_ms = m->now_ms;
    c->tag = slice_of(mem_strndup((const char *)a.tag.data, a.tag.size), a.tag.size);
    owners_charge_queue(m, q);
    if (selection) selection_start(m, selection, c);
    bool was_shared = !queue_has_single_active(q);
    consumer_join_port(port, c);
    consumer_insert(q, c);
    /* Consumers that have shared the queue kept no order, so there is nothing to wait for. */
    if (was_shared && (a.flags & ATTACH_SINGLE_ACTIVE)) choose_active(q);
    capacity_block(m, q, false);
    q->consumer_count++;
    q->had_consumers = true;
    q->unused_told = q->claimed = false;
    if (a.flags & ATTACH_EXCLUSIVE) q->exclusive = c;
    if (!q->active) q->active = c;
    c->unacked = held_by(port, c);
    if (c->unacked && q->groups) groups_rescan(m, q);
    if (c->unacked) consumers_watch(m, q);
    if (c->unacked && port->transaction && port->transaction->id) transaction_mark_deliveries(port, true);
    queue_used(m, q);
    if (port->link.id) link_port_take_over(m, port, q, effects);
    c->credit.told_active = true;
    if (queue_has_single_active(q)) credit_tell(c, effects);
    queue_deliver(m, q, effects);
}

/* A client whose connection broke without a word may be back, and have declared the queue, before the old consumer is
 * missed. What it declared is there when it consumes: for a while the queue waits for that (expire.c). */
static bool is_awaited(const struct queue_machine *m, const struct queue *q, bool lost)
{
    CHECK(!q->consumer_count);
    return lost && q->claimed && q->used_ms + QUEUE_CLAIM_MS > m->now_ms;
}

static bool ends_with_consumers(const struct queue *q)
{
    return q->settings.auto_delete && q->had_consumers && !q->parts.mqtt_share && !q->parts.mqtt_record;
}

static void tell_unused(struct queue *q, uint64_t port, struct effects *effects)
{
    q->unused_told = true;
    if (!effects) return;
    struct effect *e = effects_add(effects, EFFECT_QUEUE_UNUSED, 0);
    e->queue = q->id;
    e->unused.last_port = port;
}

static void now_unused(struct queue_machine *m, struct queue *q, uint64_t port, struct effects *effects)
{
    CHECK(!q->consumer_count);
    q->claimed = false;
    queue_used(m, q);
    if (q->parts.mqtt_share || queue_should_linger(q)) queue_update_timer(m, q);
    else if (ends_with_consumers(q)) tell_unused(q, port, effects);
}

bool queue_should_linger(const struct queue *q)
{
    return (q->settings.rules & RULE_LINGERS) && ends_with_consumers(q);
}

bool queue_is_lingering(const struct queue *q)
{
    return queue_should_linger(q) && !q->consumer_count && !q->claimed && !q->unused_told;
}

/* A release that was in force already is about an earlier consumer. */
void consumers_note_release(struct queue *q, uint8_t old_rules, struct effects *effects)
{
    CHECK(!q->consumer_count);
    uint8_t rules = q->settings.rules;
    if (!(rules & RULE_LINGERS) || (rules & ~old_rules & RULE_RELEASED)) tell_unused(q, 0, effects);
}

void consumers_note_auto_delete(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    if (!machine_has(m, SINCE_KEPT_QUEUES) || q->unused_told) return;
    q->claimed = false;
    if (!q->consumer_count && q->had_consumers) now_unused(m, q, 0, effects);
}

void consumer_tell_cancelled(struct consumer *c, uint64_t timeout_ms, struct effects *effects)
{
    consumer_keep_cancelled(c->port, (struct cancelled){c->id, timeout_ms});
    if (!effects) return;
    struct effect *e = effects_add(effects, EFFECT_CANCELLED, c->port->base.id);
    e->consumer = c->id;
    e->cancelled.timeout_ms = timeout_ms;
}

void consumer_leave_port(struct consumer *c)
{
    list_remove(&c->port_link);
    map_u64_remove(&c->port->further_consumers, (uint64_t)c->id + 1);
    if (!c->port->further_consumers.count) map_u64_close(&c->port->further_consumers);
}

void consumer_free(struct consumer *c)
{
    list_remove(&c->queue_link);
    consumer_leave_port(c);
    if (c->selection) selection_leave(c);
    group_owner_leave(&c->groups);
    mem_free((void *)c->tag.data);
    mem_free(c);
}

void consumer_remove(struct queue_machine *m, struct consumer *c, struct effects *effects)
{
    CHECK(c->queue->consumer_count);
    struct queue *q = c->queue;
    uint64_t port = c->port->base.id;
    bool lost = c->port->lost;
    if (c->selection && c->selection->consumers == 1) selection_set_behind(m, c->selection, false);
    capacity_block(m, q, false);
    list_remove(&c->queue_link);
    queue_restart_search(q);
    q->consumer_count--;
    if (q->exclusive == c) q->exclusive = NULL;
    if (q->active == c) choose_active(q);
    if (c->flags & ATTACH_SINGLE_ACTIVE) q->active_changed = true; /* After the last one, all others are active. */
    consumer_free(c);
    if (q->consumer_count) return;
    if (is_awaited(m, q, lost)) queue_update_timer(m, q);
    else now_unused(m, q, port, effects);
}

void detach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects)
{
    struct command_detach d;
    struct consumer *c = command_detach_decode(command->payload, &d) ? consumer_find(port, d.consumer) : NULL;
    if (c) {
        queue_mark_changed(m, c->queue); /* another may be the active one now */
        consumer_remove(m, c, effects);
    }
    port_table_reply(&port->base, command->number, c ? REPLY_OK : REPLY_NOT_FOUND, NO_RESULT, (struct slice){0},
                     effects);
    queues_deliver_changed(m, effects);
}
