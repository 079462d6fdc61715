/* How messages leave their queue: they are removed, or become pending as dead letters. */
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/parking.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/traces/traces.h"

static const enum removal_reason removals[DEAD_LETTER_REASONS] = {[DEAD_REJECTED] = REMOVED_REJECTED,
                                                                  [DEAD_EXPIRED] = REMOVED_EXPIRED,
                                                                  [DEAD_MAXLEN] = REMOVED_LENGTH_LIMIT,
                                                                  [DEAD_DELIVERY_LIMIT] = REMOVED_DELIVERY_LIMIT};

/* Takes over the reference to `annotations`, which may be NULL. Returns the dead letter, if there is one. */
static struct pending_message *dead_letter_annotated(struct queue_machine *m, struct queue *q, struct stored content,
                                                     struct blob *annotations, uint8_t reason, struct effects *effects)
{
    bool kept = q->settings.has_dead_letter_exchange;
    CHECK(reason < DEAD_LETTER_REASONS);
    if (effects) m->figures.dead[kept][reason]++; /* once in the cluster: by the leader */
    if (!kept) {
        blob_unref(annotations);
        message_remove(m, q, content, removals[reason]);
        return NULL;
    }
    struct pending_message *d = pending_create(reason);
    d->source = q->id;
    d->kept.content = content;
    d->annotations = annotations;
    pending_submit(m, d, effects);
    return d;
}

void dead_letter_content(struct queue_machine *m, struct queue *q, struct stored content, uint8_t reason,
                         struct effects *effects)
{
    CHECK(content.blob);
    dead_letter_annotated(m, q, content, NULL, reason, effects);
}

struct stored queue_take(struct queue *q, uint8_t level, uint64_t number, struct slot *slot)
{
    struct level *l = q->levels[level];
    if (slot->state == SLOT_READY) {
        q->ready--;
        q->ready_bytes -= slot->content.body;
    }
    q->expiring -= slot->expires_ms != 0;
    if (q->fair) fair_note(q, FAIR_REMOVED, level, number, slot);
    queue_forget(q, level, number);
    struct stored content = level_take(l, number, slot);
    level_trim(l);
    if (q->groups) groups_trim(q);
    return content;
}

void dead_letter(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                 uint8_t reason, struct effects *effects)
{
    CHECK(slot->state != SLOT_DELAYED);
    if (reason == DEAD_DELIVERY_LIMIT && q->settings.parks_at_delivery_limit) {
        queue_park(m, q, level, number, slot, PARKED_DELIVERY_LIMIT, effects);
        return;
    }
    if (q->owed && owed_dead_letter(m, q, level, number, slot, reason, effects)) return;
    struct blob *annotations = annotations_take(q, dedup_place(level, number));
    struct pending_message *d =
        dead_letter_annotated(m, q, queue_take(q, level, number, slot), annotations, reason, effects);
    if (!q->parts.trace) return;
    uint64_t position = trace_position(level, number);
    if (d) trace_departure(m, q, d, position);
    else trace_add(m, q->parts.trace, (struct trace_record){TRACE_REMOVED, removals[reason], .position = position});
}

void message_remove(struct queue_machine *m, struct queue *q, struct stored content, enum removal_reason reason)
{
    enum { LARGE_BYTES = 4 << 10 }; /* Smaller messages are likely to share their memory with one that stays. */
    if (content.size >= LARGE_BYTES && content.blob) m->consumed_bytes += content.size;
    stored_drop(&content, m->store);
    ledger_remove(m, q, reason, 1);
}

void queue_discard(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                   enum removal_reason reason)
{
    CHECK(removal_discards(reason));
    message_remove(m, q, queue_take(q, level, number, slot), reason);
    if (q->parts.trace)
        trace_add(m, q->parts.trace,
                  (struct trace_record){TRACE_REMOVED, reason, .position = trace_position(level, number)});
}

uint64_t queue_messages(const struct queue *q)
{
    return q->ready + q->unacked + q->delayed_count + queue_stream_messages(q);
}
