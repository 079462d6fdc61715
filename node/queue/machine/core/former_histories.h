/* Where each queue left the histories before the previous one (fork_point.h). A message keeps the ID of the history in which it
 * arrived, however many forks follow, because the deduplication keys of shovels have that ID.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CORE_FORMER_HISTORIES_H
#define WARREN_NODE_QUEUE_CORE_FORMER_HISTORIES_H

#include "base/buf.h"
#include "base/reader.h"

struct fiber;
struct queue_machine;

enum {
    FORMER_HISTORIES_MAX = 16, /* of one priority or stream; all replicas must agree on it */
    FORMER_STREAM = 256,       /* stands for a queue's stream, in place of a priority */
};

struct former_history {
    uint64_t queue;
    uint64_t id, end; /* The history has the positions below `end` that no earlier one has. */
    uint16_t level;
};

/* Sorted by queue, level and age. A zeroed struct is empty. */
struct former_histories {
    struct former_history *items;
    size_t count, capacity;
};

/* Builds the list for the next fork: appends what `m` has for the queue and level of `previous`, and then that history. */
void former_histories_carry(const struct queue_machine *m, struct former_histories *list, struct former_history previous);
/* Returns the histories of one priority or stream, oldest first, and sets `count`. They are valid until the next fork. */
const struct former_history *former_histories_of(const struct queue_machine *m, uint64_t queue, uint16_t level, size_t *count);
/* Returns the ID of the history of a `position` from before the last fork. */
uint64_t former_histories_id_at(const struct queue_machine *m, uint64_t queue, uint16_t level, uint64_t position);

/* The block of the manifest (core/part.h). */
bool former_histories_exist(const struct queue_machine *m);
void former_histories_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void former_histories_restore(struct queue_machine *m, struct reader *r);

#endif
