/* Keeps what queue_machine_ages() needs (../ages.h). None of it influences an entry.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_QUEUES_AGES_H
#define WARREN_NODE_QUEUE_QUEUES_AGES_H

#include "node/queue/machine/queues/private.h"

/* Downtime makes messages older before it is confirmed, because an age removes nothing. */
static inline uint64_t ages_now_ms(const struct queue_machine *m)
{
    return m->now_ms + m->clock.pending_ms;
}

/* Call it for the message that has just been appended to `l`. */
static inline void ages_note_arrival(const struct queue_machine *m, struct level *l, uint64_t number)
{
    if (timeline_has_reached(&l->timeline, ages_now_ms(m))) return;
    if (l->ready + l->taken == 1) l->timeline.count = 0;
    timeline_add(&l->timeline, (struct time_mark){number, ages_now_ms(m)}, l->first_page * PAGE_SLOTS);
}

/* Counts the wait of a message that is about to be delivered, unless it has been delivered before. */
static inline void ages_note_delivery(struct queue_machine *m, struct queue *q, const struct group_choice *next, bool leads)
{
    if (next->slot->redelivered) return;
    uint64_t wait_ms = timeline_age_ms(&q->levels[next->level]->timeline, next->number, ages_now_ms(m));
    if (wait_ms == AGE_UNKNOWN) return;
    q->last_wait_ms = wait_ms;
    q->counts.waited_ms += wait_ms;
    q->counts.first_deliveries++;
    if (!leads) return;
    m->figures.waited_ms += wait_ms;
    m->figures.first_deliveries++;
}

/* Call it when a message of `l` has got a delivery count. */
void ages_note_delivery_count(struct level *l, uint64_t number, uint32_t count);

/* The timelines of one queue, for a handover. Its levels must be complete before they are decoded. */
void ages_encode_queue(const struct queue *q, struct buf *b);
void ages_decode_queue(struct queue *q, struct reader *r, int64_t shift_ms);

/* The block of the manifest (core/part.h). */
bool ages_exist(const struct queue_machine *m);
void ages_encode(struct queue_machine *m, struct checkpoint *c);
void ages_restore(struct queue_machine *m, struct reader *r);
void ages_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);

#endif
