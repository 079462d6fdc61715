/* How far a replica's log goes, and who votes at its end. Unlike group_status(), this does not depend on what the replica
 * has applied, so it also works without a leader and for a stopped node.
 *
 * Thread: the log's. */
#ifndef WARREN_REPLICATION_GROUP_POSITION_H
#define WARREN_REPLICATION_GROUP_POSITION_H

#include "replication/log/log.h"
#include "replication/store/store.h"

struct group_position {
    uint64_t term, index; /* of the last entry; 0 if the replica is empty */
    uint64_t voters;      /* a bit for each node in the newest configuration; 0 if none is stored */
    /* The IDs (ancestry.h) of the last entry's history, and of the last one that is known to be committed; 0 without a name */
    uint64_t history, committed_history;
};

/* Returns true if `a` has committed entries of a history that began after all of `b`, and no operator has forced `b`. Either `b`
 * is behind `a`, or they have diverged and `a` prevails. */
bool group_position_supersedes(struct group_position a, struct group_position b);
/* Returns true if an election would prefer `a` to `b`. */
bool group_position_is_ahead(struct group_position a, struct group_position b);

/* Returns the position of group `id`. `store` is NULL if the replica's checkpoint is unusable. */
struct group_position group_position_of(struct log *log, const struct store *store, uint32_t id);

#endif
