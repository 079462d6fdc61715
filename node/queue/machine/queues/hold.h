/* A queue whose consumers wait behind a message that unconfirmed downtime would expire (pacing.h).
 *
 * That wait must not expire the other messages. So the queue spares every message that had not expired when the hold began,
 * until the consumers have emptied the queue or have had time to catch up. Meanwhile the queue's timer removes no
 * messages, and delivery attempts remove those that are not spared.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_HOLD_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_HOLD_H

#include "node/queue/machine/queues/private.h"

/* To catch up, consumers get the length of the wait plus this time. All replicas must use the same value. */
enum { HOLD_MARGIN_MS = 5000 };

static inline bool queue_is_held(const struct queue *q)
{
    return q->hold.until_ms != 0;
}

/* Begins or extends the hold, because a consumer has to wait for the chosen message. */
void hold_extend(const struct queue_machine *m, struct queue *q, const struct group_choice *next);
/* Returns whether the chosen message, which has a TTL, must be delivered whatever the time is. */
bool hold_spares(const struct queue_machine *m, const struct queue *q, const struct group_choice *next);
/* Returns true if none of its messages expires (RULE_NO_EXPIRY). */
bool hold_is_permanent(const struct queue *q);
/* Ends the hold if the queue has no ready messages or the time to catch up is over. The queue must be held. */
void hold_end_if_due(struct queue_machine *m, struct queue *q);
/* Keeps downtime that has just been added to the elapsed time from ending the hold. */
void hold_skip_downtime(struct queue *q, uint64_t downtime_ms);

/* The hold of a held queue in a manifest. Restoring fails `r` if the bytes are damaged. */
void hold_encode(const struct queue *q, struct buf *b);
void hold_restore(struct queue *q, struct reader *r);

#endif
