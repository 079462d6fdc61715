#include "node/formats/kafka/assignment.h"

struct kafka_assignment kafka_assignment_open(struct slice bytes)
{
    struct kafka_assignment a = {.rest = reader_of(bytes)};
    reader_be16(&a.rest); /* the version */
    a.topics_left = reader_be32(&a.rest);
    return a;
}

bool kafka_assignment_next(struct kafka_assignment *a)
{
    for (; !a->partitions_left; a->topics_left--) {
        if (!a->topics_left || a->rest.failed) return false;
        a->topic = reader_bytes(&a->rest, reader_be16(&a->rest));
        a->partitions_left = reader_be32(&a->rest);
        if (a->topic.size > UINT8_MAX) a->rest.failed = true;
    }
    a->partitions_left--;
    a->partition = reader_be32(&a->rest);
    return !a->rest.failed;
}
