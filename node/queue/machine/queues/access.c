/* What the other parts and the leader may read of a queue, or ask of it. */
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/target_state.h"

_Static_assert(offsetof(struct queue, parts) == 0, "queue_parts_of() relies on it");

uint64_t queue_id_of(const struct queue *q)
{
    return q->id;
}

const struct queue_settings *queue_current_settings(const struct queue *q)
{
    return &q->settings;
}

bool queue_is_suspended(const struct queue *q)
{
    return q->suspended;
}

uint64_t queue_target_state(const struct queue *q)
{
    bool is_drained = !q->ready && !q->delayed_count && !q->settings.is_log && !q->settings.keeps;
    unsigned flags = (is_drained ? TARGET_IS_DRAINED : 0) | (q->consumer_count ? TARGET_HAS_CONSUMERS : 0) |
                     (q->settings.has_dead_letter_exchange || q->is_polled ? TARGET_HAS_OUTLET : 0) |
                     (q->parts.pending ? TARGET_IS_FORWARDING : 0);
    const uint64_t *removed = q->parts.ledger.removed;
    uint64_t consumed = q->parts.ledger.acked;
    for (int reason = REMOVED_REJECTED; removed && reason < REMOVAL_REASONS; reason++) consumed += removed[reason];
    return target_state(flags, q->unacked + q->parts.pending, consumed);
}

bool queue_accepts_forwarded(const struct queue *q)
{
    bool limited = q->settings.max_length >= 0 || q->settings.max_length_bytes >= 0;
    return !q->unused_told && !q->is_frozen && !(q->suspended && limited);
}

struct slot *queue_slot(struct queue_machine *m, struct queue *q, unsigned level, uint64_t number)
{
    return level < q->level_count && q->levels[level] ? level_slot(q->levels[level], number, m->store) : NULL;
}

bool queue_has_message(struct queue_machine *m, struct queue *q, uint64_t place)
{
    return q && queue_slot(m, q, place >> CONTENT_PRIORITY_SHIFT, content_position(CONTENT_QUEUED, place));
}

struct dedup *queue_dedup_of(const struct queue *q)
{
    return q->dedup;
}

struct dedup *queue_open_dedup(const struct queue_machine *m, struct queue *q)
{
    if (!q->dedup) q->dedup = dedup_create(m->keys);
    if (q->settings.is_log && machine_has(m, SINCE_EXACT_SEQUENCES)) dedup_separate_references(q->dedup);
    return q->dedup;
}

void queue_count_enqueued(struct queue *q, uint64_t count)
{
    CHECK(q->settings.is_log);
    q->counts.enqueued += count;
}

void queue_request_deletion(struct queue *q, struct effects *effects)
{
    CHECK(!q->parts.mqtt_record);
    q->unused_told = true;
    if (effects) effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = q->id;
}

static void tell_unused(void *effects, uint64_t queue)
{
    effects_add(effects, EFFECT_QUEUE_UNUSED, 0)->queue = queue;
}

void queue_machine_unused(struct queue_machine *m, struct effects *effects)
{
    queue_machine_tombstones(m, tell_unused, effects);
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->unused_told) tell_unused(effects, m->order[i]->id);
}

bool queue_machine_keeps_queue(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    return q && !q->unused_told;
}
