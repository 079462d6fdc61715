/* Checks that a cluster serves again after its addresses have changed or its data has been recovered. The drain does not
 * show that: it publishes nothing new, and its clients may avoid a node. */
#ifndef WARREN_TESTS_SIM_SWARM_SERVICE_H
#define WARREN_TESTS_SIM_SWARM_SERVICE_H

#include "tests/sim/swarm/swarm.h"

/* Through each server in turn, declares as many queues as there are Raft groups, passes a message through each, and deletes
 * them. Fails the run if that stalls. `tick` advances the cluster by a millisecond. */
void service_check(struct swarm *s, void (*tick)(struct swarm *s));

#endif
