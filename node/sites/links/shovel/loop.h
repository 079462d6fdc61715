/* Finds shovels that would republish messages to their own source queue, without end.
 *
 * Pure; the thread that owns the topology. */
#ifndef WARREN_NODE_SITES_LINKS_SHOVEL_LOOP_H
#define WARREN_NODE_SITES_LINKS_SHOVEL_LOOP_H

#include "node/sites/links/shovel/definition.h"
#include "router/topology.h"

/* Returns a static sentence that says why the shovel would do that, or NULL if it would not. Two ends count as one broker
 * if both URIs are `local` or name it alike, and bindings are known only in this cluster. `exchange_queue` names the queue
 * of a shovel from an exchange, or is NULL if it has none yet. Borrows all arguments. */
const char *shovel_loop_reason(struct topology *t, const struct shovel_definition *d, const char *exchange_queue);

#endif
