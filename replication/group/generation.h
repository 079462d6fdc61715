/* Generations of a Raft group (docs/internals/decisions/0042-recreated-groups.md).
 *
 * A lost group can be created again under the same number. Each such generation is a Raft group of its own, and has its own
 * range of terms, so any term tells which generation it belongs to.
 *
 * Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_GENERATION_H
#define WARREN_REPLICATION_GROUP_GENERATION_H

#include "replication/group/group.h"

enum { GENERATION_SHIFT = 32 };

/* Returns the generation that a term belongs to. A group that was never recreated has generation 0. */
static inline uint32_t generation_of_term(uint64_t term)
{
    return (uint32_t)(term >> GENERATION_SHIFT);
}

/* Returns a term that is above all terms of earlier generations, and below all terms of this one. */
static inline uint64_t generation_base_term(uint32_t generation)
{
    return (uint64_t)generation << GENERATION_SHIFT;
}

/* Writes what is missing of a founder's first entries: the configuration in `params`, and then `command` unless it is empty.
 * All founders must pass the same. Call it before group_open(); the generation is that of `params->floor`. */
void group_found(const struct group_params *params, struct slice command);

/* Makes the replica ignore all messages and timers. The owner closes it as after group_io.dropped. */
void group_abandon(struct group *g);

/* Returns whether a replica that was dropped with `floor` has given way to another history. It may then have committed
 * entries that its group has lost. */
bool group_was_overruled(const struct group *g, struct group_floor floor);

#endif
