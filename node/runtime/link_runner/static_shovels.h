/* Which nodes have a static shovel in their configuration.
 *
 * A shovel runs once in a cluster, on a node that has it. Each node stores the names of its
 * static shovels as internal state, so that all nodes choose the same one of those.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_NODE_LINKS_RUNNER_STATIC_SHOVELS_H
#define WARREN_NODE_LINKS_RUNNER_STATIC_SHOVELS_H

#include "node/runtime/link_runner/plan.h"

enum { STATIC_SHOVELS_ITEM_SIZE = 64 };

/* Writes the name of the item that lists the static shovels of `node`. */
void static_shovels_item_name(uint8_t node, char name[static STATIC_SHOVELS_ITEM_SIZE]);

/* Returns the value of that item for the shovels in `own`, as a text to free(), or NULL if there are none. */
char *static_shovels_item_value(const struct plan *own);

/* Sets `nodes` of each shovel in `own` to the members that list it. Returns true if the item of `node` is up to date. */
bool static_shovels_read(const struct topology *t, uint8_t node, struct plan *own);

/* Removes those cleanup tasks of static shovels that would delete the queue of a shovel that a member still lists. */
void static_shovels_spare(const struct topology *t, struct plan *tasks);

#endif
