/* The zones of the cluster's members, and whether a Raft group survives the loss of some nodes. Sets of nodes have one
 * bit for each node ID. Pure. Thread: the owner's shard. */
#ifndef WARREN_ROUTER_ZONES_H
#define WARREN_ROUTER_ZONES_H

#include "router/members.h"

/* Returns the member's zone, which is empty if it has none. That is node.zone, unless `placement_tag`
 * (quorum_queue.member_placement_tag) names a tag. The result borrows from the member. */
struct slice zone_of_member(const struct member *m, const char *placement_tag);
/* Returns the current members in `zone`. No member is in the empty zone. */
uint64_t zone_members(const struct topology *t, const char *placement_tag, struct slice zone);
/* Returns whether a group with these `voters` can confirm messages when only the nodes `remaining` work. A witness has
 * no messages, and its vote helps only if degraded mode is allowed. */
bool zone_group_survives(uint64_t voters, uint64_t remaining, uint64_t witnesses, bool allow_degraded);

#endif
