/* Keeps the configuration of a Kafka topic the same on all its partitions, from LEVEL_OF_VERSION_1_1 on.
 *
 * Pure. Thread: the topology's owner. All arguments are borrowed. */
#ifndef WARREN_ROUTER_KAFKA_CONFIG_H
#define WARREN_ROUTER_KAFKA_CONFIG_H

#include "router/topology.h"

enum { KAFKA_CONFIG_CONFLICT = 409 };

/* Returns a digest of the topic's streams and its configuration. It is never 0. */
uint64_t kafka_config_digest(const struct topology *t, struct slice vhost, struct slice topic);

/* Returns the command that gives all partitions the JSON object `config`. It is refused with KAFKA_CONFIG_CONFLICT unless
 * the topic still has `digest`. */
struct topology_command kafka_config_command(struct slice vhost, struct slice topic, struct slice config,
                                             uint64_t digest);

/* --- For the router --- */

/* Returns true if `c`, which sets a topic configuration, is such a command. */
bool kafka_config_is_alteration(const struct topology *t, const struct topology_command *c);

/* Applies it, or only fills `r` if `change` is false. */
void kafka_config_alter(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r);

/* Call it for each new binding. A stream that was created for a topic gets the configuration that the topic has by now. */
void kafka_config_inherit(struct topology *t, const struct topology_command *bind);

/* Removes segment.ms from the configuration of each stream that asks for no compaction. Policies are not considered,
 * because replicated state must not depend on a node's library for regular expressions. */
void kafka_config_drop_segment_ms(struct topology *t);

#endif
