/* Notices when the disk of a shard stops answering.
 *
 * The watch stands in front of the executors that clients wait for: the one that writes the write-ahead log, the one
 * that reads messages, and the one that writes streams. The disk is stalled while the oldest job of one of them has
 * taken longer than the stall timeout. The executor of checkpoints is not watched, because its jobs take seconds on a
 * healthy disk.
 *
 * Thread:   the shard's. The watch reads no clock, so the simulator runs it unchanged.
 * Lifetime: a zeroed watch is ready for disk_watch_wrap(). It must outlive the jobs that were submitted through it. */
#ifndef WARREN_NODE_ENGINE_DISK_WATCH_H
#define WARREN_NODE_ENGINE_DISK_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "replication/sys/executor.h"

enum {
    DISK_WATCH_EXECUTORS_MAX = 3,
    DISK_WATCH_POLL_MS = 50,            /* between two calls of disk_watch_turn() while a job is under way */
    DISK_WATCH_GAP_MAX_MS = 250,        /* of a longer gap between two calls, only so much counts as waiting */
    DISK_WATCH_BYTES_PER_MS = 64 << 10, /* a job is allowed the time that its bytes take at this speed */
};

struct watched_executor {
    struct executor base;
    struct executor *inner;
    struct list jobs;   /* submitted and not yet reported, oldest first */
    bool seen;          /* the oldest job was already the oldest at the last turn */
    uint64_t waited_ms; /* for the oldest job */
};

struct disk_watch {
    struct watched_executor executors[DISK_WATCH_EXECUTORS_MAX];
    unsigned count;
    uint64_t turn_ms;
};

/* Returns an executor that passes its jobs on to `inner` and watches them. Returns NULL if `inner` is NULL. */
struct executor *disk_watch_wrap(struct disk_watch *watch, struct executor *inner);

/* Returns for how many milliseconds the slowest job has been waiting for the disk, beyond the time that its size
 * explains. `now_ms` is monotonic. */
uint64_t disk_watch_turn(struct disk_watch *watch, uint64_t now_ms);

/* Returns when disk_watch_turn() must be called next, or UINT64_MAX while no job is under way. */
uint64_t disk_watch_deadline_ms(const struct disk_watch *watch);

#endif
