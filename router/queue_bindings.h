/* The bindings that lead to one queue, without a walk over all others. Thread: that of the topology's shard. */
#ifndef WARREN_ROUTER_QUEUE_BINDINGS_H
#define WARREN_ROUTER_QUEUE_BINDINGS_H

#include "router/topology.h"

/* Borrows the exchange's name and the binding key. It must not change the topology. */
typedef void queue_binding_visitor(void *arg, struct slice exchange, struct slice routing_key);

/* Calls `visit` for each binding of `queue`, which is a record of a topology. The implicit one is left out. */
void queue_bindings_each(const struct queue_record *queue, queue_binding_visitor *visit, void *arg);

#endif
