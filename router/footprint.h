/* Estimates the memory that queues, exchanges and bindings take in one copy of the topology.
 *
 * The sums are derived from the records, and are not replicated. A binding counts for the creator of its destination.
 * Thread: the topology's. */
#ifndef WARREN_ROUTER_FOOTPRINT_H
#define WARREN_ROUTER_FOOTPRINT_H

#include "router/topology.h"

struct footprint {
    uint64_t bytes;
    uint64_t queues; /* Their replicas take further memory, outside the topology. */
};

/* Each returns the footprint of one object. */
struct footprint footprint_of_queue(struct slice name, struct slice arguments);
struct footprint footprint_of_exchange(struct slice name, struct slice arguments);
struct footprint footprint_of_binding(const struct binding *binding);

/* Returns the sum of all objects. */
struct footprint footprint_total(const struct topology *t);
/* Returns the sum of a user's objects. The empty name stands for unknown creators. */
struct footprint footprint_of_user(const struct topology *t, struct slice user);
/* Walks the vhosts. Start with *cursor = 0. Returns false at the end. `name` borrows from the topology. */
bool footprint_next_vhost(const struct topology *t, uint64_t *cursor, struct slice *name, struct footprint *sum);
/* The same for the users who have created something. A change in between may make it skip or repeat one. */
bool footprint_next_user(const struct topology *t, uint64_t *cursor, struct slice *name, struct footprint *sum);
/* Returns true if the binding exists in `vhost`, so that declaring it takes no memory. */
bool footprint_includes_binding(const struct topology *t, struct slice vhost, const struct binding *b);

/* For the router: counts an object that was created (`sign` is 1) or is being removed (-1). */
void footprint_count(struct topology *t, struct vhost *v, struct slice creator, struct footprint object, int sign);

#endif
