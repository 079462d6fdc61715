/* Removals and deliveries that a queue postpones.
 *
 * A pending dead letter costs more memory and work than a queued message. Length limits and expiry therefore
 * work in steps, and pause while many dead letters are pending. A delivery waits while the next message has expired but
 * cannot be removed yet, or would expire with downtime that is not confirmed (clock.h). Rejections are not paced,
 * because a stuck target must not stop the queue's consumers, unless a replica lacks the memory for them.
 *
 * A queue that has postponed something always has a timer, which clears `queue.postponed` and tries again.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_PACING_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_PACING_H

#include "node/queue/machine/queues/private.h"

/* The bits of `queue.postponed`. They are stored in manifests. */
enum { POSTPONED_TRIM = 1, POSTPONED_EXPIRY = 2, POSTPONED_DELIVERY = 4, POSTPONED_ALL = 7 };

/* Covers the rare reasons to continue, such as a purge, a new policy or a corrected clock. */
enum { PACING_RETRY_MS = 1000 };

/* The delayed retries that one run of the timers makes ready. All replicas must use the same value. */
enum { PACING_DUE_RETRIES_MAX = 16384 };

/* Returns a replicated bound, or at least 1, scaled down as the simulator has scaled the step of removals. */
uint32_t pacing_scale(const struct queue_machine *m, uint32_t bound);
/* Has the queue's timer make another delivery attempt after `delay_ms`, which must not be 0, or earlier. */
void pacing_postpone_delivery(struct queue_machine *m, struct queue *q, uint64_t delay_ms);
/* Returns the queue's pending messages that its deliveries and removals may have to wait for. Moved messages are not among
 * them: they have their own bound, and may be waiting for space in this very queue. */
uint64_t pacing_pending(const struct queue_machine *m, const struct queue *q);
/* Returns how many more messages the queue's length limit and expiry may dead-letter now. */
uint32_t pacing_allowance(const struct queue_machine *m, const struct queue *q);
/* Returns whether the length limit may remove one message, and counts it. Otherwise postpones the trimming. */
bool pacing_admit_trim(struct queue_machine *m, struct queue *q);
/* Returns whether the timer may remove one expired message. Otherwise postpones the expiry. */
bool pacing_admit_expiry(struct queue_machine *m, struct queue *q);
/* Returns whether so many dead letters are pending that refused publishes must wait in a remnant. */
bool pacing_is_backed_up(const struct queue_machine *m, const struct queue *q);
/* Returns whether a replica has no memory for more dead letters of the queue (STATE_PENDING in strict_limit.h). */
bool pacing_lacks_memory(const struct queue_machine *m, const struct queue *q);
/* If so, this undoes the choice, postpones the delivery and returns true, because the consumer might reject the message. */
bool pacing_waits_for_targets(struct queue_machine *m, struct queue *q, const struct group_choice *next);
/* Call it when the queue's timer is due. Clears `queue.postponed`. */
void pacing_retry(struct queue_machine *m, struct queue *q);
/* Lets the chosen message, which stays ready, be found again. */
void pacing_undo_choice(struct queue *q, const struct group_choice *next);
/* Returns true if the chosen message, which has a TTL, can be neither delivered nor removed now. The choice is then
 * undone, and the delivery is postponed. */
bool pacing_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next, bool is_expired);
/* Returns true, and undoes the choice, if the message must wait until the queue has fewer delayed retries. Their timer
 * or the end of the group's limit (window.h) causes the next attempt. */
bool pacing_waits_for_retries(const struct queue_machine *m, struct queue *q, const struct group_choice *next);

/* These implement a block of core/part.h. */
bool pacing_exists(const struct queue_machine *m);
void pacing_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void pacing_restore(struct queue_machine *m, struct reader *r);

#endif
