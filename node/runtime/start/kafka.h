/* The settings of Kafka sessions, from the configuration.
 *
 * Thread: the main thread, before the node starts. */
#ifndef WARREN_NODE_START_KAFKA_H
#define WARREN_NODE_START_KAFKA_H

#include "config/config.h"
#include "node/protocols/kafka/session/session.h"

/* Returns the settings. They borrow from both arguments, which must outlive the node. */
struct kafka_settings kafka_settings_of(const struct config *c, atomic_uint *connections);
/* Returns true if there is one, with or without TLS. */
bool kafka_has_listener(const struct config *c);

/* Appends the addresses that other nodes advertise for this one to a list of router/cluster_settings.h. */
void kafka_put_addresses(const struct config *c, struct buf *list);

#endif
