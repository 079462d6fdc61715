/* A queue: found, made, dropped. */
#include "base/bisect.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/traces/traces.h"

struct queue *queue_find(struct queue_machine *m, uint64_t id)
{
    if (m->last && m->last->id == id) return m->last;
    struct queue *q = map_u64_get(&m->queues, id);
    if (q) owners_charge_queue(m, q);
    return q;
}

size_t queue_order_position(const struct queue_machine *m, uint64_t id)
{
    return BISECT(i, 0, m->queue_count, m->order[i]->id < id);
}

struct queue *queue_make(struct queue_machine *m, uint64_t id)
{
    CHECK(!map_u64_get(&m->queues, id));
    owners_charge_objects(m);
    struct queue *q = mem_zalloc(sizeof *q);
    q->parts.owner = owners_of_queue(&m->owners, id);
    q->id = id;
    q->used_ms = m->now_ms;
    q->timeout_at_ms = UINT64_MAX;
    list_init(&q->consumers);
    size_t at = queue_order_position(m, id);
    m->order = mem_grow(m->order, &m->order_capacity, m->queue_count + 1, sizeof(struct queue *));
    memmove(&m->order[at + 1], &m->order[at], (m->queue_count - at) * sizeof(struct queue *));
    m->order[at] = q;
    m->queue_count++;
    map_u64_set(&m->queues, id, q);
    if (!m->lowest_new_queue || id < m->lowest_new_queue) m->lowest_new_queue = id;
    owners_charge_queue(m, q);
    return q;
}

uint64_t queue_machine_take_lowest_new(struct queue_machine *m)
{
    uint64_t id = m->lowest_new_queue;
    m->lowest_new_queue = 0;
    return id;
}

void queue_set(struct queue_machine *m, struct queue *q, const struct queue_settings *s)
{
    struct queue_settings copy = queue_settings_copy(s);
    bool was_held = hold_is_permanent(q);
    if (!copy.has_dead_letter_exchange) former_route_keep(m, q);
    queue_stream_configure(m, q, &copy);
    queue_settings_free(&q->settings);
    q->settings = copy;
    if (!(copy.rules & RULE_TWO_PRIORITIES)) q->turns = (struct priority_turns){0};
    if (copy.delayed_retry != DELAYED_RETRY_IN_ORDER) q->ordered_until_ms = 0;
    gate_configure(m, q);
    q->has_extras = q->gate || q->selections || copy.fair_key.size || copy.message_group.data || copy.trace.key.size;
    if ((copy.is_log || copy.keeps) && !q->parts.stream) q->parts.stream = queue_stream_create(m);
    if (was_held) queue_update_timer(m, q);
}

/* Ports know the queue of a delivery by its id. One of the same id may be made again, when a declaration crosses the
 * deletion; what was delivered before is not its own. */
static void disown_unacked(struct queue_machine *m, const struct queue *q)
{
    uint64_t left = q->unacked;
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = (struct machine_port *)LIST_ITEM(link, struct port_base, link);
        struct unacked_item *item;
        for (uint64_t dseq = 0; left && (item = unacked_next(port, &dseq));) {
            if (item->queue != q->id) continue;
            item->queue = 0;
            left--;
        }
    }
}

void queue_drop(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    queue_drop_as(m, q, REMOVED_QUEUE_DELETED, effects);
}

void queue_drop_as(struct queue_machine *m, struct queue *q, enum removal_reason reason, struct effects *effects)
{
    CHECK(map_u64_get(&m->queues, q->id) == q);
    ledger_remove(m, q, reason, queue_messages(q));
    ledger_remove(m, NULL, REMOVED_SUPERSEDED, queue_stream_counted_copies(m, q));
    if (q->parts.trace) trace_end(m, q, TRACE_IS_DELETED);
    disown_unacked(m, q);
    mqtt_queue_dropped(q);
    while (!list_empty(&q->consumers)) {
        struct consumer *c = LIST_ITEM(q->consumers.next, struct consumer, queue_link);
        consumer_tell_cancelled(c, 0, effects);
        q->had_consumers = false; /* it is going already */
        consumer_remove(m, c, effects);
    }
    for (unsigned i = 0; i < q->level_count; i++) {
        if (!q->levels[i]) continue;
        level_close(q->levels[i], m->store);
        mem_free(q->levels[i]);
    }
    mem_free(q->levels);
    timeline_clear(&q->stream_timeline);
    map_u64_remove(&m->lookaheads, q->id);
    groups_close(q);
    fair_close(q);
    m->queueing->retries -= q->delayed_count;
    mem_free(q->delayed);
    mem_free(q->gate);
    dedup_destroy(q->dedup);
    delivery_reports_expire(q, UINT64_MAX);
    annotations_close(q);
    owed_close(m, q);
    queue_stream_destroy(m, q->parts.stream);
    size_t at = queue_order_position(m, q->id);
    CHECK(m->order[at] == q);
    memmove(&m->order[at], &m->order[at + 1], (m->queue_count - at - 1) * sizeof(struct queue *));
    m->queue_count--;
    map_u64_remove(&m->queues, q->id);
    if (m->last == q) m->last = NULL;
    inbox_close(&q->parts.inbox);
    mem_free(q->parts.ledger.removed);
    queue_settings_free(&q->settings);
    owners_forget(m, q->parts.owner);
    mem_free(q);
}

__attribute__((cold)) static struct level *create_level(struct queue *q, uint8_t level)
{
    if (level >= q->level_count) {
        q->levels = mem_realloc(q->levels, (level + 1u) * sizeof(struct level *));
        while (q->level_count <= level) q->levels[q->level_count++] = NULL;
    }
    q->levels[level] = mem_alloc(sizeof *q->levels[level]);
    level_init(q->levels[level]);
    return q->levels[level];
}

struct level *queue_level(struct queue *q, uint8_t level)
{
    return level < q->level_count && q->levels[level] ? q->levels[level] : create_level(q, level);
}

bool queue_front(struct queue_machine *m, struct queue *q, uint8_t *level, uint64_t *number, struct slot **slot)
{
    if (!q->ready) return false;
    for (int i = (int)q->level_count - 1; i >= 0; i--) {
        if (!q->levels[i] || !level_front(q->levels[i], m->store, number, slot)) continue;
        *level = (uint8_t)i;
        return true;
    }
    return false;
}

/* A trace has one record for such a page. It is replicated state, so it must not depend on which pages are in memory. */
bool queue_may_drop_page(const struct queue *q, const struct page *p)
{
    if (!p) return false;
    if (!q->parts.trace) return page_may_go_unread(p);
    return p->ready == PAGE_SLOTS && p->number * PAGE_SLOTS >= p->level->scanned;
}

static void drop_slots(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first,
                       enum removal_reason reason)
{
    CHECK(level < q->level_count);
    CHECK(first % PAGE_SLOTS == 0);
    for (uint64_t number = first; number < first + PAGE_SLOTS; number++) {
        struct slot *slot = level_slot(q->levels[level], number, m->store);
        CHECK(slot);
        message_remove(m, q, queue_take(q, level, number, slot), reason);
    }
}

void queue_drop_page(struct queue_machine *m, struct queue *q, uint8_t level, struct page *p,
                     enum removal_reason reason)
{
    CHECK(queue_may_drop_page(q, p));
    uint64_t position = trace_position(level, p->number * PAGE_SLOTS);
    if (q->parts.trace)
        trace_add(m, q->parts.trace, (struct trace_record){TRACE_PAGE_REMOVED, reason, .position = position});
    if (!page_may_go_unread(p)) {
        drop_slots(m, q, level, p->number * PAGE_SLOTS, reason);
        return;
    }
    ledger_remove(m, q, reason, p->ready);
    q->ready -= p->ready;
    q->ready_bytes -= p->bytes;
    q->expiring -= p->expiring;
    _Static_assert((int)PAGED_KEYS_RANGE == (int)PAGE_SLOTS, "the keys of a page are one range");
    if (q->dedup) dedup_range_gone(q->dedup, dedup_place(level, p->number * PAGE_SLOTS));
    level_drop_page(q->levels[level], p, m->store);
}

void queue_used(struct queue_machine *m, struct queue *q)
{
    if (q->claimed && !q->consumer_count) return; /* who looks at it does not keep it */
    lease_start(q, m->now_ms);
    if (q->settings.expires_ms >= 0) queue_update_timer(m, q);
}
