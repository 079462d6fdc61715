/* Checks that a message published after a bind-ok reaches the queue (docs/internals/decisions/0072-lagging-nodes.md). */
#ifndef WARREN_TESTS_SIM_SWARM_NEW_BINDINGS_H
#define WARREN_TESTS_SIM_SWARM_NEW_BINDINGS_H

#include "tests/sim/swarm/swarm.h"

/* Freezes one node, cuts it off, or slows its network or disk. Meanwhile a client of another node binds a queue, and after the
 * bind-ok a client of the first node publishes. Fails the world if that message is confirmed, but does not reach the queue.
 *
 * Call it when the faults are over. `tick` advances the simulation by 1 ms. */
void new_bindings_check(struct swarm *s, void (*tick)(struct swarm *s));

#endif
