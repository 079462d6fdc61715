#ifndef WARREN_REPLICATION_GROUP_CHECK_H
#define WARREN_REPLICATION_GROUP_CHECK_H

struct group;

/* Stops the process if the replica violates an invariant (docs/internals/invariants.md). Changes nothing.
 * Only tests call it, on the shard's thread and between turns. */
void group_check(const struct group *g);

#endif
