/* The leader's judgement of which replicas of its Raft group are in sync, as Kafka's clients are told.
 *
 * A voter joins that set when it has caught up. It leaves when it is disconnected, reports a stalled disk, or lacks an
 * entry that was committed IN_SYNC_LAG_MS to twice that time ago. A busy follower therefore does not leave and return
 * all the time. Commits do not depend on the set.
 *
 * Pure. Thread: the group's shard. */
#ifndef WARREN_NODE_QUEUE_LEADER_IN_SYNC_H
#define WARREN_NODE_QUEUE_LEADER_IN_SYNC_H

#include <stdint.h>

enum { IN_SYNC_LAG_MS = 5000 };

struct group_status;

/* A zeroed struct is ready for use. */
struct in_sync {
    uint64_t nodes; /* One bit for each node ID. */
    uint64_t term;
    uint64_t older_commit, newer_commit, next_sample_ms;
};

/* Updates `set->nodes` from the status of the leader's replica. Call it several times in IN_SYNC_LAG_MS. */
void in_sync_update(struct in_sync *set, const struct group_status *status, uint64_t now_ms);

#endif
