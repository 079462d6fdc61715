/* What a restore or a promotion does to the records of shovels' source queues (node/runtime/link_runner/sources.h).
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_SHOVEL_SOURCES_H
#define WARREN_ROUTER_SHOVEL_SOURCES_H

#include "router/internal_state.h"

#define SHOVEL_SOURCES_PREFIX INTERNAL_STATE_PREFIX "shovel-source."
/* This member of a record is true if no cluster will consume from its queue again. */
#define SHOVEL_SOURCES_ABANDONED "abandoned"

/* Replaces the records in `t`, which is another cluster's state that takes the place of `local`. Call it while `t` still
 * lists the other cluster's static shovels.
 *
 * The other cluster's records are dropped, because it may still need its queues. The queues that `local` has declared under
 * its own cluster ID stay recorded. They are abandoned, except that a static shovel which the other cluster lacks continues
 * with its queue. */
void shovel_sources_take_over(struct topology *t, const struct topology *local);

#endif
