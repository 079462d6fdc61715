/* Where a queue's history branched at the last failover, restore or forced recovery. From there on, this cluster uses
 * positions that the former primary may have given to other messages. Shovels need to know that, because their stream
 * offsets and their deduplication keys rely on positions.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_FORK_POINT_H
#define WARREN_NODE_QUEUE_FORK_POINT_H

#include <stdint.h>

/* A fork's ID leaves the top bits of a position alone, which hold the priority and a flag. */
#define FORK_ID_MASK ((UINT64_C(1) << 55) - 1)

struct fork_point {
    uint64_t id;          /* 0: there has been no fork at feature level 10 or higher */
    uint64_t previous_id; /* of the history that it branched from */
    uint64_t position;    /* the first one that the two histories do not share */
};

/* Where a stream continued after the last outage of its Raft group. All its disks may have been put back meanwhile. */
struct restart_point {
    uint64_t id; /* differs for each outage; 0: the source does not say */
    uint64_t position;
};

#endif
