#include "node/queue/machine/queues/pacing.h"

#include "base/u64.h"
#include "node/queue/machine/outage.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/parking.h"
#include "node/queue/machine/queues/selection.h"

/* All replicas must use the same values, so they change only with the feature level. */
enum {
    REMOVAL_STEP = 16384, /* removals in one entry, and the pending messages at which a queue pauses */
    CROWDED_STEPS = 2,    /* If the whole group has so many steps pending, ... */
    CROWDED_SHARE = 64,   /* ... a queue pauses at this fraction of a step. */
    /* Consumers wait for the removal of expired messages, so deliveries wait only for routing, never for a target. */
    CLIENT_STEPS = 4,
    DELIVERY_PENDING_MAX = CLIENT_STEPS * REMOVAL_STEP,
    COST_QUEUE = 50, /* ns, for the fiber */
};

static uint32_t step_of(const struct queue_machine *m)
{
    return bound_or(m->bounds.removal_step, REMOVAL_STEP);
}

static void postpone(struct queue_machine *m, struct queue *q, uint8_t what, uint64_t delay_ms)
{
    CHECK(delay_ms);
    q->postponed |= what;
    queue_trim_at(m, q, m->now_ms + delay_ms);
}

uint32_t pacing_scale(const struct queue_machine *m, uint32_t bound)
{
    return (uint32_t)((((uint64_t)bound * step_of(m)) + REMOVAL_STEP - 1) / REMOVAL_STEP);
}

void pacing_postpone_delivery(struct queue_machine *m, struct queue *q, uint64_t delay_ms)
{
    postpone(m, q, POSTPONED_DELIVERY, delay_ms);
}

/* --- removals --- */

/* A queue without pending messages always has an allowance, so the stuck targets of other queues cannot stop it. The
 * allowance grows with its progress, so they do not slow it down either. */
static uint32_t pending_bound(const struct queue_machine *m, uint64_t source, uint32_t steps)
{
    uint32_t bound = steps * step_of(m);
    bool is_crowded = forwarding_from_queues(m) >= (uint64_t)CROWDED_STEPS * bound;
    uint64_t share = (bound + CROWDED_SHARE - 1) / CROWDED_SHARE;
    if (is_crowded) bound = (uint32_t)u64_min(bound, share + forwarding_progress_of(m, source));
    return (uint32_t)u64_min(bound, forwarding_source_limit(m, source));
}

uint64_t pacing_pending(const struct queue_machine *m, const struct queue *q)
{
    CHECK(q->parts.moving <= q->parts.pending);
    return q->parts.pending - (machine_has(m, SINCE_MOVES_PAUSE_NOTHING) ? q->parts.moving : 0);
}

uint32_t pacing_allowance(const struct queue_machine *m, const struct queue *q)
{
    if (!queue_dead_letters(q) || !machine_has(m, SINCE_PACED_REMOVALS)) return UINT32_MAX;
    uint64_t source = q->owed ? q->owed->source : q->id;
    const struct queue *oldest = remnant_oldest(m, source);
    if (oldest && oldest != q) return 0; /* Dead letters keep their order. */
    uint64_t pending = oldest ? former_route_pending(m, source) : pacing_pending(m, q);
    uint32_t bound = pending_bound(m, source, 1);
    return pending < bound ? bound - (uint32_t)pending : 0;
}

bool pacing_is_backed_up(const struct queue_machine *m, const struct queue *q)
{
    return q->settings.has_dead_letter_exchange && machine_has(m, SINCE_PACED_REMOVALS) &&
           pacing_pending(m, q) >= pending_bound(m, q->id, CLIENT_STEPS);
}

bool pacing_lacks_memory(const struct queue_machine *m, const struct queue *q)
{
    return q->settings.has_dead_letter_exchange && pacing_pending(m, q) >= forwarding_source_limit(m, q->id);
}

void pacing_retry(struct queue_machine *m, struct queue *q)
{
    if (q->postponed & POSTPONED_DELIVERY) queue_mark_changed(m, q);
    q->postponed = 0;
}

static bool admit(struct queue_machine *m, struct queue *q, uint8_t what, bool is_paused)
{
    if (!machine_has(m, SINCE_PACED_REMOVALS)) return true;
    if (is_paused || m->entry_removals >= step_of(m)) {
        postpone(m, q, what, is_paused ? PACING_RETRY_MS : 1);
        return false;
    }
    m->entry_removals++;
    return true;
}

bool pacing_admit_trim(struct queue_machine *m, struct queue *q)
{
    if (queue_is_remnant(q) && !owed_has_excess(q->owed)) return false;
    return admit(m, q, POSTPONED_TRIM, !pacing_allowance(m, q));
}

/* EXPIRE_PAGES_MAX already bounds this work for an entry. */
bool pacing_admit_expiry(struct queue_machine *m, struct queue *q)
{
    if (pacing_allowance(m, q)) return true;
    postpone(m, q, POSTPONED_EXPIRY, PACING_RETRY_MS);
    return false;
}

void queue_continue_removals(struct queue_machine *m, struct queue *q)
{
    if (!q->postponed) return;
    if ((q->postponed & POSTPONED_DELIVERY) || pacing_allowance(m, q)) queue_trim_at(m, q, m->now_ms);
}

/* --- deliveries --- */

void queues_mark_outage(struct queue_machine *m)
{
    CHECK(machine_has(m, SINCE_DOWNTIME_HOLDS));
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        if (queue_is_held(q) && !m->clock.after_outage) continue; /* The hold needs the marks until it ends. */
        for (unsigned level = 0; level < q->level_count; level++) {
            struct level *l = q->levels[level];
            if (l) l->outage_next = m->clock.after_outage && q->expiring ? l->next : 0;
        }
    }
}

/* The time alone does not tell, because a short TTL that began after the outage is not extended by the downtime. */
static bool may_have_expired(const struct queue_machine *m, const struct queue *q, const struct group_choice *next)
{
    return m->clock.pending_ms && next->number < q->levels[next->level]->outage_next &&
           next->slot->expires_ms <= m->now_ms + m->clock.pending_ms;
}

bool queue_machine_doubts_page(const struct queue_machine *m, uint64_t queue, uint64_t place)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    CHECK(q);
    if (!q->expiring || hold_is_permanent(q)) return false;
    struct level *l = q->levels[move_place_priority(place)];
    uint64_t earliest_ms = level_page(l, move_place_number(place))->earliest_ms;
    if (m->clock.pending_ms && move_place_number(place) < l->outage_next)
        return earliest_ms <= m->now_ms + m->clock.pending_ms;
    /* An operator must be able to move messages whose dead-letter target is stuck. */
    return earliest_ms <= m->now_ms && pacing_allowance(m, q) && !q->owed && !selections_are_behind(q);
}

void pacing_undo_choice(struct queue *q, const struct group_choice *next)
{
    if (next->consumer && next->consumer->selection) selections_note_return(q, next->level, next->number);
    else if (q->groups) groups_back(q, next->level, next->number, false);
}

bool pacing_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next, bool is_expired)
{
    CHECK(next->slot->expires_ms);
    CHECK(next->slot->state == SLOT_READY);
    if (is_expired) {
        bool is_paused = queue_dead_letters(q) && q->parts.pending >= DELIVERY_PENDING_MAX &&
                         forwarding_unrouted_count(m) >= DELIVERY_PENDING_MAX;
        if (admit(m, q, POSTPONED_DELIVERY, is_paused || pacing_lacks_memory(m, q))) return false;
    } else {
        if (!may_have_expired(m, q, next)) return false;
        hold_extend(m, q, next);
        postpone(m, q, POSTPONED_DELIVERY, PACING_RETRY_MS);
    }
    pacing_undo_choice(q, next);
    return true;
}

bool pacing_waits_for_retries(const struct queue_machine *m, struct queue *q, const struct group_choice *next)
{
    if (next->slot->redelivered || !unacked_limit_stops_new(m, q)) return false;
    pacing_undo_choice(q, next);
    return true;
}

bool pacing_waits_for_targets(struct queue_machine *m, struct queue *q, const struct group_choice *next)
{
    if (!pacing_lacks_memory(m, q) && !queue_waits_for_parking(m, q)) return false;
    postpone(m, q, POSTPONED_DELIVERY, PACING_RETRY_MS);
    pacing_undo_choice(q, next);
    return true;
}

/* --- the manifest --- */

enum { FLAG_HELD = POSTPONED_ALL + 1 }; /* beside the bits of `queue.postponed` */

static unsigned count_marks(const struct queue *q)
{
    unsigned count = 0;
    for (unsigned level = 0; level < q->level_count; level++)
        count += q->levels[level] && q->levels[level]->outage_next;
    return count;
}

bool pacing_exists(const struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->postponed || m->order[i]->owed || count_marks(m->order[i]) || queue_is_held(m->order[i]))
            return true;
    return m->queueing->remnants_created;
}

void pacing_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, m->queueing->remnants_created);
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        buf_put_varint(b, q->postponed | (queue_is_held(q) ? FLAG_HELD : 0));
        if (queue_is_held(q)) hold_encode(q, b);
        buf_put_varint(b, count_marks(q));
        for (unsigned level = 0; level < q->level_count; level++) {
            if (!q->levels[level] || !q->levels[level]->outage_next) continue;
            buf_put_varint(b, level);
            buf_put_varint(b, q->levels[level]->outage_next);
        }
        owed_encode(q, b);
        fiber_worked(f, COST_QUEUE);
    }
}

void pacing_restore(struct queue_machine *m, struct reader *r)
{
    m->queueing->remnants_created = reader_varint(r);
    for (size_t i = 0; i < m->queue_count && !r->failed; i++) {
        struct queue *q = m->order[i];
        owners_charge_queue(m, q);
        uint64_t postponed = reader_varint(r);
        if (postponed > (POSTPONED_ALL | FLAG_HELD)) reader_fail(r);
        q->postponed = postponed & POSTPONED_ALL;
        if (postponed & FLAG_HELD) hold_restore(q, r);
        for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
            uint64_t level = reader_varint(r);
            uint64_t next = reader_varint(r);
            struct level *l = level < q->level_count ? q->levels[level] : NULL;
            if (l && next <= l->next) l->outage_next = next;
            else reader_fail(r);
        }
        owed_restore(m, q, r);
    }
}
