/* Finds shovels that would republish messages to their own source queue, without end.
 *
 * Pure; the thread that owns the topology. */
#ifndef WARREN_NODE_SITES_LINKS_SHOVEL_LOOP_H
#define WARREN_NODE_SITES_LINKS_SHOVEL_LOOP_H

#include "router/topology.h"

/* Returns a static sentence that says why the shovel with the JSON `definition` would do that. Returns NULL if it would
 * not, or if the definition is invalid. Two ends count as one broker only if their URIs name it alike, and bindings are
 * known only in this cluster. `exchange_queue` names the queue of a shovel from an exchange, or is NULL if it has none
 * yet. Borrows all arguments. */
const char *shovel_loop_reason(struct topology *t, struct slice definition, const char *exchange_queue);

#endif
