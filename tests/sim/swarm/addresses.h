/* Changes the addresses of the nodes in turn, as docs/operate/membership.md says, and never updates cluster.peers.
 *
 * The announcement and the roster are the product's. Dialling is modelled: two nodes can connect if either has the other's
 * current address in its configuration or its roster. */
#ifndef WARREN_TESTS_SIM_SWARM_ADDRESSES_H
#define WARREN_TESTS_SIM_SWARM_ADDRESSES_H

#include "tests/sim/sim.h"

/* Returns NULL unless the plan changes addresses. The next three functions accept NULL. */
struct addresses *addresses_create(struct swarm *s);
void addresses_destroy(struct addresses *a);
/* Updates the rosters, and restarts the next node when its change is due. */
void addresses_tick(struct addresses *a);
/* Returns whether every node has recorded all current addresses. */
bool addresses_are_known(const struct addresses *a);

/* Returns the address on which a starting node listens. */
const char *addresses_listen(const struct sim_node *n);
/* Returns whether `from` knows where `to` listens. */
bool addresses_can_dial(const struct sim_node *from, const struct sim_node *to);

#endif
