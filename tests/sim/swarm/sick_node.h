/* Checks that one sick node never stops the others (docs/internals/decisions/0071-stepping-aside.md). */
#ifndef WARREN_TESTS_SIM_SWARM_SICK_NODE_H
#define WARREN_TESTS_SIM_SWARM_SICK_NODE_H

#include "tests/sim/swarm/swarm.h"

/* Gives one node of the cluster, as the run has left it, a full disk, a memory alarm or a hanging disk, or freezes it. Fails the
 * world if a client of another node waits for more than an election and half a second to make a binding, or to publish to or
 * consume from a queue that has a majority without that node. With an alarm, the node's own client must continue too, and the
 * node must give up its leaderships. Afterwards it must catch up.
 *
 * Call it when the faults are over. It leaves all disks large. `tick` advances the simulation by 1 ms. */
void sick_node_check(struct swarm *s, void (*tick)(struct swarm *s));

#endif
