#include "node/queue/machine/queues/annotation_limit.h"

#include "node/queue/machine/annotations.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/strict_limit.h"

/* The last quarter of a queue's bound is for the deliveries that its consumers hold already. */
enum { SLOW_BYTES = ANNOTATIONS_QUEUE_BYTES_MAX / 4 * 3 };

bool annotation_limit_slows(const struct queue_machine *m, const struct queue *q)
{
    if (!q->annotated || !machine_has(m, SINCE_KEPT_ANNOTATIONS)) return false;
    bool is_limited = queue_machine_limits_queue(m, STATE_ANNOTATIONS, q->id) ||
                      queue_machine_limits_queue(m, STATE_ALL_ANNOTATIONS, q->id);
    return annotations_size_of(q) >= (is_limited ? pacing_scale(m, ANNOTATIONS_ASSURED_BYTES) : SLOW_BYTES);
}

/* The queue waits only for a settlement or a timer, never for a message behind this one, so it cannot stop for good. */
bool annotation_limit_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next)
{
    CHECK(next->consumer);
    if ((next->consumer->flags & (ATTACH_CREDIT | ATTACH_NO_ACK)) != ATTACH_CREDIT) return false; /* It cannot annotate. */
    if (!annotation_limit_slows(m, q)) return false;
    if (!q->unacked && (!q->delayed_count || next->slot->redelivered)) return false;
    pacing_postpone_delivery(m, q, PACING_RETRY_MS);
    pacing_undo_choice(q, next);
    return true;
}

/* A rejected message takes its annotations along, and the queue's other dead letters are assumed to have as many. */
static bool has_room(const struct queue_machine *m, const struct queue *q, uint64_t place, const struct command_modify *c)
{
    bool is_rejected = c->outcome == SETTLE_REJECT;
    uint64_t growth = annotations_growth(q, place, c->annotations);
    uint64_t bytes = growth + (is_rejected ? growth * q->parts.pending : annotations_size_of(q));
    if (!growth) return true;
    if (q->unacked > 1 && queue_machine_limits_queue(m, STATE_ALL_ANNOTATIONS, q->id)) return bytes <= ANNOTATIONS_ASSURED_BYTES;
    return is_rejected || bytes <= ANNOTATIONS_QUEUE_BYTES_MAX;
}

struct consumer *annotation_limit_find_excess(struct queue_machine *m, struct machine_port *port, struct slice payload)
{
    struct command_modify c;
    const struct unacked_item *item;
    if (!machine_has(m, SINCE_KEPT_ANNOTATIONS) || !command_modify_decode(payload, &c)) return NULL;
    if (!c.annotations.size || c.outcome == SETTLE_PARK) return NULL; /* Parking has a bound of its own. */
    for (uint64_t dseq = c.first - 1; (item = unacked_next(port, &dseq)) && dseq <= c.last;) {
        struct consumer *consumer = item->consumer && !item->is_prepared ? consumer_find(port, item->consumer) : NULL;
        if (!consumer || consumer->queue->id != item->queue) continue;
        if (!has_room(m, consumer->queue, dedup_place(item->level, item->number), &c)) return consumer;
    }
    return NULL;
}

bool annotation_limit_refuse(struct queue_machine *m, struct machine_port *port, struct slice payload,
                             struct effects *effects)
{
    /* The vote has judged the outcomes of a commit, which must now take effect as a whole. */
    struct consumer *c = m->queueing->is_committing ? NULL : annotation_limit_find_excess(m, port, payload);
    if (!c) return false;
    consumer_force_cancel(m, c, CANCELLED_FOR_ANNOTATIONS, SETTLE_RELEASE, effects);
    queues_deliver_changed(m, effects);
    return true;
}
