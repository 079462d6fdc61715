/* A client that publishes to the topic's streams over AMQP 0-9-1, so that compaction meets their usual messages too.
 *
 * Each function but amqp_publisher_create() does nothing when it is given NULL. */
#ifndef WARREN_TESTS_SIM_KAFKA_AMQP_PUBLISHER_H
#define WARREN_TESTS_SIM_KAFKA_AMQP_PUBLISHER_H

#include "tests/sim/kafka/client.h"

struct amqp_publisher *amqp_publisher_create(struct workload *k);
void amqp_publisher_destroy(struct amqp_publisher *p);

/* These correspond to the functions of workload.h. */
void amqp_publisher_tick(struct amqp_publisher *p);
void amqp_publisher_turn_end(struct amqp_publisher *p, const struct sim_shard *shard);
void amqp_publisher_node_gone(struct amqp_publisher *p, uint8_t node);
bool amqp_publisher_awaits_confirms(const struct amqp_publisher *p);

#endif
