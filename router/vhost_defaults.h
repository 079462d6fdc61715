/* The defaults that a vhost sets in place of the cluster's. A cut-over uses them to give each vhost the behaviour of the broker
 * that it has come from.
 *
 * They are members of the vhost's item in the registry, and take effect at LEVEL_OF_VERSION_1_3. Pure; any thread. All
 * arguments are borrowed. */
#ifndef WARREN_ROUTER_VHOST_DEFAULTS_H
#define WARREN_ROUTER_VHOST_DEFAULTS_H

#include "router/topology.h"

#define VHOST_CONSUMER_TIMEOUT_MEMBER "consumer_timeout"

/* Returns the entry of queue_defaults_names that the vhost gives its new quorum queues, or NULL if it names none. */
const char *vhost_queue_defaults(const struct topology *t, struct slice vhost);

/* Returns the timeout of a consumer for which neither it nor its queue sets one: that of the queue's vhost, or else `node_ms`.
 * 0 means none. In a vhost with the defaults of RabbitMQ 4.3, the vhost's timeout applies only to quorum queues, as it does
 * there. `queue` may be NULL. */
uint64_t vhost_consumer_timeout_ms(const struct topology *t, const struct queue_record *queue, uint64_t node_ms);

#endif
