/* The ID of a restart point (fork_point.h). From feature level 14 on, its upper bits have a hash of the previous ID, so a
 * shovel can tell whether it has missed a restart. The lower bits are a wall time.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_RESTART_ID_H
#define WARREN_NODE_QUEUE_RESTART_ID_H

#include "base/hash.h"

enum { RESTART_ID_TIME_BITS = 44, RESTART_ID_HASHES = (1 << 19) - 1 /* so that an ID fits into a JSON integer */ };

/* Returns the ID for a restart at `wall_ms` that follows the one with the ID `previous`. */
static inline uint64_t restart_id_after(uint64_t previous, uint64_t wall_ms)
{
    uint64_t hash = 1 + hash_u64(previous) % RESTART_ID_HASHES;
    return hash << RESTART_ID_TIME_BITS | (wall_ms & ((UINT64_C(1) << RESTART_ID_TIME_BITS) - 1));
}

/* Returns false if `id` shows that other restarts may lie between `known` and it. None does if both follow the same one,
 * as when a node starts twice from one copy. */
static inline bool restart_id_may_follow(uint64_t id, uint64_t known)
{
    uint64_t hash = id >> RESTART_ID_TIME_BITS;
    return !hash || hash == known >> RESTART_ID_TIME_BITS || id == restart_id_after(known, id);
}

#endif
