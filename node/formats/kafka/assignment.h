/* Reads the partitions with which every version of a consumer's assignment begins. A client has written these bytes.
 *
 * Pure; any thread. Topics borrow from the bytes. */
#ifndef WARREN_NODE_KAFKA_CODEC_ASSIGNMENT_H
#define WARREN_NODE_KAFKA_CODEC_ASSIGNMENT_H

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

#endif
