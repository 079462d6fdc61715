/* The subscriptions and assignments of the classic protocol's consumers. A client may have written these bytes.
 *
 * Pure; any thread. Topics borrow from the bytes. */
#ifndef WARREN_NODE_KAFKA_CODEC_ASSIGNMENT_H
#define WARREN_NODE_KAFKA_CODEC_ASSIGNMENT_H

#include "base/buf.h"
#include "base/reader.h"

struct kafka_assignment {
    struct reader rest; /* It has failed if the assignment is malformed. */
    uint32_t topics_left, partitions_left;
    struct slice topic;
    uint32_t partition;
};

struct kafka_assignment kafka_assignment_open(struct slice bytes);

/* Sets `topic` and `partition` to the next partition. Returns false at the end, and where the bytes are malformed. */
bool kafka_assignment_next(struct kafka_assignment *a);

/* Returns whether a client's assignor has added data of its own. */
bool kafka_assignment_has_user_data(struct slice bytes);

struct kafka_subscription {
    struct reader rest; /* It has failed if the subscription is malformed. */
    uint32_t topics_left;
    uint16_t version;
    struct slice topic;
};

struct kafka_subscription kafka_subscription_open(struct slice bytes);

/* Sets `topic` to the next topic. Returns false at the end, and where the bytes are malformed. */
bool kafka_subscription_next(struct kafka_subscription *s);

/* Returns the partitions that the member has kept while it joins again. */
struct kafka_assignment kafka_subscription_owned(struct slice bytes);

/* Writes an assignment or a subscription in version 0. It begins zeroed, and the caller closes `bytes`. */
struct kafka_consumer_writer {
    struct buf bytes;
    uint32_t topics, partitions;
    struct slice topic;
    size_t partitions_at;
};

/* Adds a topic to a subscription. The name must stay valid. */
void kafka_consumer_writer_add_topic(struct kafka_consumer_writer *w, struct slice topic);
/* Adds a partition to an assignment. Those of a topic should follow each other. */
void kafka_consumer_writer_add_partition(struct kafka_consumer_writer *w, struct slice topic, uint32_t partition);
/* Returns the complete bytes. Call it once. */
struct slice kafka_consumer_writer_finish(struct kafka_consumer_writer *w);

#endif
