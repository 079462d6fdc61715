/* Old copies and clones of a node's disk, against the product's tokens (replication/link/tokens.h).
 *
 * Nodes have tokens only if the plan has `copies`. Such a run fails if a node accepts a copy that it could have
 * recognised, or refuses an honest node. */
#ifndef WARREN_TESTS_SIM_SWARM_COPIES_H
#define WARREN_TESTS_SIM_SWARM_COPIES_H

#include "tests/sim/sim.h"

struct copies *copies_create(struct swarm *s);
void copies_destroy(struct copies *c);
/* Runs the clone, restarts an old copy, and has it replaced once it knows that it is outdated. */
void copies_tick(struct copies *c);

/* The cluster could spare this node's disk now. Takes an image of it, or returns true if an earlier one can be restored. */
bool copies_prepare_restore(struct copies *c, struct sim_node *n);
void copies_restore(struct copies *c, struct sim_node *n);

/* Gives a starting node the tokens from its disk, if the run has any. */
void copies_load_tokens(struct sim_node *n);
/* Runs the handshake of two nodes with tokens. Returns true if both accept the connection. */
bool copies_connect(struct world *w, struct net_pair *pair);
void copies_disconnect(struct world *w, struct net_pair *pair);

/* Returns whether a node has recognised a copy after a restart of all nodes. */
bool copies_suspect_rollback(const struct world *w);
/* Erases the marks of a stopped node. Unless `copy` is 0, the node has recognised that member as a copy. */
void copies_reset_tokens(struct sim_node *n, uint8_t copy);

#endif
