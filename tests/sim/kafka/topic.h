/* The topic's configuration, and the policies that match its streams. */
#ifndef WARREN_TESTS_SIM_KAFKA_TOPIC_H
#define WARREN_TESTS_SIM_KAFKA_TOPIC_H

#include "tests/sim/kafka/client.h"

/* Draws `k->log.cleanup` and the settings that go with it. */
void topic_draw(struct workload *k);

/* Sends CreateTopics. */
void topic_create(struct kafka_client *c);

/* Sets the policies. Under load, it also lifts them now and then, which changes the settings during a cleaning. */
void topic_tick(struct workload *k);

/* Returns a word for the result line, such as "compact,delete". */
const char *topic_cleanup_name(const struct workload *k);

#endif
