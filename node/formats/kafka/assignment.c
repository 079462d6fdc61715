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

static struct slice read_user_data(struct reader *r)
{
    int32_t size = (int32_t)reader_be32(r);
    return reader_bytes(r, size > 0 ? (size_t)size : 0);
}

bool kafka_assignment_has_user_data(struct slice bytes)
{
    struct kafka_assignment a = kafka_assignment_open(bytes);
    while (kafka_assignment_next(&a)) continue;
    return read_user_data(&a.rest).size;
}

struct kafka_subscription kafka_subscription_open(struct slice bytes)
{
    struct kafka_subscription s = {.rest = reader_of(bytes)};
    s.version = reader_be16(&s.rest);
    s.topics_left = reader_be32(&s.rest);
    return s;
}

bool kafka_subscription_next(struct kafka_subscription *s)
{
    if (!s->topics_left || s->rest.failed) return false;
    s->topics_left--;
    s->topic = reader_bytes(&s->rest, reader_be16(&s->rest));
    return !s->rest.failed;
}

struct kafka_assignment kafka_subscription_owned(struct slice bytes)
{
    struct kafka_subscription s = kafka_subscription_open(bytes);
    while (kafka_subscription_next(&s)) continue;
    read_user_data(&s.rest);
    uint32_t topics = s.version ? reader_be32(&s.rest) : 0;
    return (struct kafka_assignment){.rest = s.rest, .topics_left = topics};
}

static void begin(struct kafka_consumer_writer *w)
{
    if (w->bytes.size) return;
    buf_put_be16(&w->bytes, 0); /* the version */
    buf_put_be32(&w->bytes, 0);
}

void kafka_consumer_writer_add_topic(struct kafka_consumer_writer *w, struct slice topic)
{
    CHECK(topic.size <= INT16_MAX);
    begin(w);
    buf_set_be32(&w->bytes, sizeof(uint16_t), ++w->topics);
    buf_put_be16(&w->bytes, (uint16_t)topic.size);
    buf_put_slice(&w->bytes, topic);
    w->topic = topic;
}

void kafka_consumer_writer_add_partition(struct kafka_consumer_writer *w, struct slice topic, uint32_t partition)
{
    if (!w->topics || !slice_equal(w->topic, topic)) {
        kafka_consumer_writer_add_topic(w, topic);
        w->partitions = 0;
        w->partitions_at = w->bytes.size;
        buf_put_be32(&w->bytes, 0);
    }
    buf_set_be32(&w->bytes, w->partitions_at, ++w->partitions);
    buf_put_be32(&w->bytes, partition);
}

struct slice kafka_consumer_writer_finish(struct kafka_consumer_writer *w)
{
    begin(w);
    buf_put_be32(&w->bytes, 0); /* no user data */
    return buf_slice(&w->bytes);
}
