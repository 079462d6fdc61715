/* The topology as Kafka's clients see it.
 *
 * A topic is a super stream, whose partitions are numbered by the argument x-stream-partition-order of their bindings. A
 * stream that is not a partition is a topic with one partition, unless a super stream has the same name.
 *
 * Pure. Thread: the topology's owner. Results are borrowed until the next topology_apply(). */
#ifndef WARREN_ROUTER_KAFKA_TOPIC_H
#define WARREN_ROUTER_KAFKA_TOPIC_H

#include <jansson.h>

#include "router/queue_settings.h"
#include "router/registry.h"

enum { KAFKA_TOPIC_NAME_MAX = 249, KAFKA_TOPIC_PARTITIONS_MAX = 10000 };

#define SUPER_STREAM_ARGUMENT "x-super-stream"
#define PARTITION_ORDER_ARGUMENT "x-stream-partition-order"
/* The exchange of a topic that a Kafka client creates has all that is needed to complete an interrupted creation. */
#define KAFKA_PARTITIONS_ARGUMENT "x-kafka-partitions"
/* A JSON object of strings, on that exchange and on its streams. */
#define KAFKA_CONFIG_ARGUMENT "x-kafka-config"
/* The topic for which a stream was created. It keeps the stream from being a topic itself until it is bound. */
#define KAFKA_TOPIC_ARGUMENT "x-kafka-topic"
/* A parameter of this component, with the name of a stream, replaces that stream's KAFKA_CONFIG_ARGUMENT. */
#define KAFKA_CONFIG_COMPONENT "kafka-config"
/* The header in which other protocols have the key of a record. */
#define KAFKA_HEADER_KEY "x-kafka-key"

struct kafka_topic {
    const struct exchange *exchange; /* NULL: it is a plain stream. */
    uint32_t partitions;             /* Including those that have no stream at present. */
    bool is_being_created;           /* Partition 0 is bound last, and is still missing. */
};

/* Returns true if Kafka allows this name for a topic. */
bool kafka_topic_name_is_valid(struct slice name);

/* Returns false if there is no such topic. It takes time in proportion to the number of partitions. */
bool kafka_topic_find(const struct topology *t, struct slice vhost, struct slice name, struct kafka_topic *topic);

/* Returns a partition's stream, or NULL. */
const struct queue_record *kafka_topic_partition(const struct topology *t, struct slice vhost, struct slice name,
                                                 int32_t partition);

/* Finds the topic and the partition that a stream is. Returns false if it is none. */
bool kafka_topic_of_stream(const struct topology *t, const struct queue_record *stream, struct slice *name,
                           int32_t *partition);

/* Returns the topic configuration of a stream as a JSON object of strings, or an empty slice. */
struct slice kafka_topic_config(const struct topology *t, const struct queue_record *stream);

#endif
