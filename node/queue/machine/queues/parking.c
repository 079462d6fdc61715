#include "node/queue/machine/queues/parking.h"

#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/traces/traces.h"

void queue_park(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                enum parked_reason reason, struct effects *effects)
{
    CHECK(reason == PARKED_DELIVERY_LIMIT || reason == PARKED_REJECTED);
    CHECK(slot->state != SLOT_DELAYED);
    struct pending_message *d = pending_create(reason == PARKED_REJECTED ? PENDING_TURNED_DOWN : PENDING_OVER_LIMIT);
    d->source = q->id;
    d->annotations = annotations_take(q, dedup_place(level, number));
    d->kept.content = queue_take(q, level, number, slot);
    pending_set_destination(d, (struct slice){0}, (struct slice){0});
    pending_submit(m, d, effects);
    if (q->parts.trace) trace_departure(m, q, d, trace_position(level, number));
}

bool queue_waits_for_parking(const struct queue_machine *m, const struct queue *q)
{
    uint32_t bound = pacing_scale(m, PARKING_BACKLOG_MAX);
    if (pacing_pending(m, q) < bound) return false;
    return q->settings.parks_at_delivery_limit || forwarding_parking_backlog(m, q->id) >= bound;
}
