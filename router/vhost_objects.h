/* Walks the objects of one vhost, or the bindings of one exchange or queue, without visiting any others.
 *
 * The order and the cursors are those of topology_next_queue() and its siblings: start with 0, and continue after any change.
 * A vhost whose data is NULL stands for all vhosts. Results are borrowed until the next topology_apply().
 *
 * Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_VHOST_OBJECTS_H
#define WARREN_ROUTER_VHOST_OBJECTS_H

#include "router/topology.h"

/* These return NULL at the end, or if there is no such vhost. */
const struct queue_record *vhost_next_queue(const struct topology *t, struct slice vhost, uint64_t *cursor);
const struct exchange *vhost_next_exchange(const struct topology *t, struct slice vhost, uint64_t *cursor);

/* Yields the bindings of `near.vhost` that lead to `near.destination` (an exchange if `near.to_exchange`). If the data of that
 * name is NULL, it yields those from `near.source`, and if that is NULL too, all. Returns false at the end. */
bool vhost_next_binding(const struct topology *t, const struct binding *near, uint64_t *cursor, struct binding *binding);

/* Returns the number of the vhost's queues, without those of direct reply-to. */
size_t vhost_queue_count(const struct topology *t, struct slice vhost);

#endif
