/* Time: messages that outlived their TTL, wherever they stand; messages whose retry is due; consumers that hold on to
 * messages for too long; queues that nobody used for x-expires. A heap holds at most a few times per queue; a queue for
 * which no time runs is never in it. */
#include <stdlib.h>

#include "base/u64.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/mqtt_command.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/streams/streams.h"

enum { LEASE_LATE_MS = 100, LEASE_GRACE_FACTOR = 4 };

/* Equal times in the order of queues: the same on every replica, whatever its heap went through. */
static bool before(const void *left, const void *right)
{
    const struct timer *a = left, *b = right;
    return a->at_ms != b->at_ms ? a->at_ms < b->at_ms : a->queue < b->queue;
}

static const struct heap_order timer_order = {sizeof(struct timer), before, NULL};

static void timer_push(struct queue_machine *m, struct timer t)
{
    m->queueing->timers =
        heap_push(&timer_order, m->queueing->timers, &m->queueing->timer_count, &m->queueing->timer_capacity, &t);
}

/* When it goes if nobody uses it until then. */
static uint64_t unused_until(const struct queue *q)
{
    if (q->consumer_count || q->unused_told || q->parts.mqtt_record) return UINT64_MAX;
    if (q->parts.mqtt_share) {
        uint64_t kept_s = mqtt_share_expiry_s(q);
        return kept_s == MQTT_NEVER_EXPIRES ? UINT64_MAX : q->used_ms + kept_s * 1000;
    }
    if (q->claimed) return q->used_ms + QUEUE_CLAIM_MS;
    if (q->settings.deliveries_paused) return UINT64_MAX; /* nobody can use it; to go on counts as a use */
    uint64_t expires_ms = q->settings.expires_ms >= 0 ? q->used_ms + (uint64_t)q->settings.expires_ms : UINT64_MAX;
    return queue_is_lingering(q) ? u64_min(expires_ms, q->used_ms + QUEUE_LINGER_MS) : expires_ms;
}

/* How long expired messages stay, so that selectors can still find them. */
static uint64_t expiry_grace_ms(const struct queue *q)
{
    return selections_are_behind(q) ? SELECTION_GRACE_MS : 0;
}

uint64_t timer_next(const struct queue *q)
{
    uint64_t at = u64_min(retry_time(q), q->timeout_at_ms);
    if (q->gate) at = u64_min(at, gate_deadline_ms(q));
    if (q->suspended) return at;
    at = u64_min(at, u64_min(unused_until(q), queue_stream_deadline_ms(q)));
    if (queue_is_held(q)) return u64_min(at, q->hold.until_ms);
    if ((q->postponed & POSTPONED_EXPIRY) || hold_is_permanent(q)) return at;
    for (unsigned i = 0; q->expiring && i < q->level_count; i++) {
        uint64_t due_ms;
        if (!q->levels[i] || (q->owed && level_earliest(q->levels[i]) > owed_expiry_limit_ms(q))) continue;
        if (!__builtin_add_overflow(level_earliest(q->levels[i]), expiry_grace_ms(q), &due_ms)) at = u64_min(at, due_ms);
    }
    return at;
}

void queue_update_timer(struct queue_machine *m, struct queue *q)
{
    uint64_t at = timer_next(q);
    if (at == UINT64_MAX || (q->timer_ms && q->timer_ms <= at)) return;
    q->timer_ms = at;
    timer_push(m, (struct timer){at, q->id});
}

void timer_restore(struct queue_machine *m, struct queue *q, uint64_t at_ms)
{
    q->timer_ms = at_ms;
    if (at_ms) timer_push(m, (struct timer){at_ms, q->id});
}

void queue_trim_at(struct queue_machine *m, struct queue *q, uint64_t at_ms)
{
    if (!q->timer_ms || q->timer_ms > at_ms) timer_restore(m, q, at_ms);
}

/* --- messages --- */

static void expire_page(struct queue_machine *m, struct queue *q, unsigned level, uint64_t page, uint64_t until_ms,
                        struct effects *effects)
{
    CHECK(level < q->level_count);
    CHECK(!q->suspended);
    struct level *l = q->levels[level];
    for (uint64_t number = page * PAGE_SLOTS; number < (page + 1) * PAGE_SLOTS; number++) {
        struct slot *slot = level_slot(l, number, m->store);
        if (!slot || slot->state != SLOT_READY || !slot->expires_ms || slot->expires_ms > until_ms) continue;
        if (!pacing_admit_expiry(m, q)) break;
        dead_letter(m, q, (uint8_t)level, number, slot, DEAD_EXPIRED, effects);
    }
    level_expiry_back(l, page);
}

/* Lowest level first, in the order of their numbers, as far as `budget` pages go. What is left has its time in the
 * past, and goes in the next turn. */
static void expire_messages(struct queue_machine *m, struct queue *q, size_t *budget, struct effects *effects)
{
    CHECK(*budget <= EXPIRE_PAGES_MAX);
    uint64_t pages[EXPIRE_PAGES_MAX], until_ms = m->now_ms - u64_min(m->now_ms, expiry_grace_ms(q));
    until_ms = u64_min(until_ms, owed_expiry_limit_ms(q));
    for (unsigned i = 0; q->expiring && *budget && i < q->level_count; i++) {
        if (!q->levels[i]) continue;
        size_t wanted = u64_min(*budget, pacing_allowance(m, q) / PAGE_SLOTS + 1);
        size_t count = level_expiry_due(q->levels[i], until_ms, pages, wanted);
        for (size_t p = 0; p < count; p++) expire_page(m, q, i, pages[p], until_ms, effects);
        *budget -= count;
    }
}

/* --- queues --- */

static void expire_queue(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    uint64_t until = unused_until(q);
    if (until > m->now_ms) return;
    if (q->claimed && queue_should_linger(q)) {
        q->claimed = false;
        lease_start(q, m->now_ms);
        return;
    }
    if (machine_has(m, SINCE_SUSPENSION) && !q->claimed && m->now_ms - until > LEASE_LATE_MS) {
        /* The group was not running, so a client's renewal may be waiting. The longer the pause, the more it gets. */
        uint64_t grace_ms = u64_min(LEASE_GRACE_FACTOR * (m->now_ms - until), (uint64_t)q->settings.expires_ms);
        q->used_ms += m->now_ms + grace_ms - until;
        if (grace_ms) return;
    }
    q->unused_told = true;
    if (effects) effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = q->id;
}

/* Visits only the timers that are due, from `at` downwards in the heap. */
static bool expires_queue(const struct queue_machine *m, size_t at, uint64_t now_ms, uint64_t began_ms)
{
    if (at >= m->queueing->timer_count || m->queueing->timers[at].at_ms > now_ms) return false;
    const struct queue *q = map_u64_get(&m->queues, m->queueing->timers[at].queue);
    if (q && !q->suspended && !q->claimed && unused_until(q) <= now_ms && q->used_ms < began_ms) return true;
    return expires_queue(m, 2 * at + 1, now_ms, began_ms) || expires_queue(m, 2 * at + 2, now_ms, began_ms);
}

bool queue_machine_expires_queue(const struct queue_machine *m, uint64_t now_ms, uint64_t began_ms)
{
    return expires_queue(m, 0, now_ms, began_ms);
}

/* The queues whose time is up, in the order of their ids, into m->queueing->due. */
static void collect_due(struct queue_machine *m)
{
    m->queueing->due_count = 0;
    while (m->queueing->timer_count && m->queueing->timers[0].at_ms <= m->now_ms) {
        struct timer t = m->queueing->timers[0];
        heap_remove(&timer_order, m->queueing->timers, &m->queueing->timer_count, 0);
        struct queue *q = queue_find(m, t.queue);
        if (!q || q->timer_ms != t.at_ms) continue; /* the queue went, or has an earlier time by now */
        q->timer_ms = 0;
        m->queueing->due = mem_grow(m->queueing->due, &m->queueing->due_capacity, m->queueing->due_count + 1,
                                    sizeof *m->queueing->due);
        m->queueing->due[m->queueing->due_count++] = q->id;
    }
    if (m->queueing->due_count > 1)
        qsort(m->queueing->due, m->queueing->due_count, sizeof *m->queueing->due, u64_compare);
}

void timers_run(struct queue_machine *m, struct effects *effects)
{
    size_t budget = bound_or(m->bounds.expire_pages, EXPIRE_PAGES_MAX);
    size_t retries = machine_has(m, SINCE_PACED_REMOVALS) ? PACING_DUE_RETRIES_MAX : SIZE_MAX;
    collect_due(m);
    for (size_t i = 0; i < m->queueing->due_count; i++) {
        struct queue *q = queue_find(m, m->queueing->due[i]);
        CHECK(q);
        pacing_retry(m, q);
        retries -= retry_due(m, q, retries);
        if (q->gate || q->ordered_until_ms || lookahead_is_limited(q) ||
            (queue_is_too_long(q) && machine_has(m, SINCE_SELECTORS)))
            queue_mark_changed(m, q);
        consumers_time_out(m, q, effects);
        window_deliver_urgent(m, q, NULL, effects);
        if (queue_is_held(q)) hold_end_if_due(m, q);
        if (!q->suspended && !queue_is_held(q) && !hold_is_permanent(q)) expire_messages(m, q, &budget, effects);
        if (!q->suspended) expire_queue(m, q, effects);
        queue_stream_apply_retention(m, q);
        queue_update_timer(m, q);
        if (q->owed) owed_continue(m, q, effects);
    }
    if (m->queueing->changed_count > 1)
        qsort(m->queueing->changed, m->queueing->changed_count, sizeof *m->queueing->changed, u64_compare);
    queues_deliver_changed(m, effects);
}
