/* How long a queue's messages have been in it, by the group's clock. No call visits a backlog or waits for the disk.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_AGES_H
#define WARREN_NODE_QUEUE_AGES_H

#include <stdint.h>

struct queue_machine;

#define AGE_UNKNOWN UINT64_MAX /* The group has yet to reach feature level 16. */

/* An age counts from the message's arrival in the queue, and is 0 if there is no such message. It is never too low, and
 * at most 1 / AGE_PRECISION too high. Only a message that an older release has stored counts from the upgrade. */
enum { AGE_PRECISION = 32 };
struct queue_ages {
    uint64_t ready_ms;   /* of the oldest ready message */
    uint64_t unacked_ms; /* of the oldest one that a client holds, or that waits for a delayed retry */
    uint64_t wait_ms;    /* at the latest first delivery; AGE_UNKNOWN if this replica has seen none */
    /* Of the message that has failed most often. When it leaves, the count is 0 until the next one comes back. */
    uint64_t highest_delivery_count;
};

/* Returns the ages at the elapsed time `now_ms`. They are unknown if the machine lacks the queue. */
struct queue_ages queue_machine_ages(const struct queue_machine *m, uint64_t queue, uint64_t now_ms);

/* Returns the age of a stream's first message from `offset` on, which is the lag of a consumer that is there. */
uint64_t queue_machine_lag_ms(const struct queue_machine *m, uint64_t queue, uint64_t offset, uint64_t now_ms);

/* Returns the `timestamp` property of the oldest ready or the oldest unacknowledged message, whichever is lower, in the
 * highest priority that has messages. Returns 0 if they have none. A content that is only on disk is read in the
 * background, for a later call. */
uint64_t queue_machine_head_timestamp(const struct queue_machine *m, uint64_t queue);

#endif
