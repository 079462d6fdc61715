/* Finds Kafka's topics, and the size and replicas of each partition. A partition's leader reports them. If it has none
 * that replies, this node's replica does, so the survey also works during an outage.
 *
 * Thread: a request's. kafka_partitions_here() also runs on the thread that answers peers. */
#ifndef WARREN_NODE_HTTP_INSPECT_KAFKA_TOPIC_SURVEY_H
#define WARREN_NODE_HTTP_INSPECT_KAFKA_TOPIC_SURVEY_H

#include "node/http/request/listing.h"

/* These travel between nodes, as a list of numbers in this order. */
enum partition_fact {
    PARTITION_STREAM,
    PARTITION_LEADER,   /* a node ID, or 0 */
    PARTITION_REPLICAS, /* a bit for each node */
    PARTITION_IN_SYNC,  /* the same */
    PARTITION_CONSUMERS,
    PARTITION_HAS_SIZE, /* 0: No replica has told the following. */
    PARTITION_FIRST,
    PARTITION_NEXT,
    PARTITION_RECORDS,
    PARTITION_BYTES,
    PARTITION_LAST_MS,
    PARTITION_FACTS
};

struct surveyed_partition {
    uint32_t topic, number; /* The first is an index of the survey's topics. */
    char *stream;           /* its name */
    uint64_t facts[PARTITION_FACTS];
};

struct topic_survey {
    json_t *topics;                        /* objects with `vhost`, `name`, `partitions` and `config` */
    size_t total;                          /* of the topics, including those whose names were not wanted */
    struct surveyed_partition *partitions; /* those that have a stream, by topic and number */
    size_t count, capacity;
};

/* Surveys the topics that the path selects and the caller sees. `listing` may be NULL, and chooses by name otherwise. If
 * the request does not get the memory for many partitions, their facts are missing, and its answer will be a 503. */
void topic_survey_open(struct topic_survey *s, struct request *r, const struct listing *listing);
void topic_survey_close(struct topic_survey *s);

/* Returns a new list with the facts of those of the task's `streams` that this node leads. */
json_t *kafka_partitions_here(struct http *h, const json_t *task);

#endif
