/* Finds partitions for a user. The permissions are those on each partition's stream, as in the other protocols. */
#include <stdio.h>

#include "node/protocols/kafka/session/admin.h"
#include "router/vhost_objects.h"

struct slice kafka_partition_name(struct slice topic, uint32_t partition, char space[KAFKA_STREAM_NAME_SIZE])
{
    CHECK(topic.size <= KAFKA_TOPIC_NAME_MAX);
    CHECK(partition < KAFKA_TOPIC_PARTITIONS_MAX);
    snprintf(space, KAFKA_STREAM_NAME_SIZE, "%.*s-%u", SLICE_ARG(topic), partition);
    return slice_str(space);
}

bool kafka_next_topic(const struct kafka_session *s, uint64_t *cursor, struct slice *name)
{
    const struct topology *t = access_topology(&s->principal);
    int32_t partition;
    for (const struct queue_record *queue; (queue = vhost_next_queue(t, access_vhost(&s->principal), cursor));) {
        if (!queue->is_log || !slice_equal(queue->vhost, access_vhost(&s->principal))) continue;
        if (kafka_topic_of_stream(t, queue, name, &partition) && !partition && kafka_topic_name_is_valid(*name))
            return true;
    }
    return false;
}

static enum rule_result check_use(struct principal *p, struct slice stream, enum kafka_use use, struct refusal *refusal)
{
    if (use == KAFKA_USE_READ || use == KAFKA_USE_WRITE)
        return access_check(p, use == KAFKA_USE_READ ? AUTH_READ : AUTH_WRITE, RESOURCE_QUEUE, stream, refusal);
    if (use == KAFKA_USE_DESCRIBE) {
        enum rule_result result = access_check_read_or_write(p, RESOURCE_QUEUE, stream, refusal);
        if (!rule_is_denied(result, refusal)) return result;
    }
    return access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, stream, refusal);
}

/* Only a user who could use the topic, as a super stream or as a plain one, learns that it is missing. */
static enum rule_result refuse_missing(struct principal *p, struct slice topic, enum kafka_use use,
                                       struct refusal *refusal)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    enum rule_result result = RULE_DONE;
    if (topic.size && topic.size <= KAFKA_TOPIC_NAME_MAX) {
        result = check_use(p, kafka_partition_name(topic, 0, space), use, refusal);
        if (rule_is_denied(result, refusal)) result = check_use(p, topic, use, refusal);
    }
    return result == RULE_DONE ? declare_refuse_missing(p, RESOURCE_QUEUE, topic, refusal) : result;
}

enum rule_result kafka_find_partition(struct kafka_session *s, struct slice topic, int32_t partition,
                                      enum kafka_use use, const struct queue_record **stream, int16_t *error)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    const struct queue_record *found = kafka_topic_partition(access_topology(p), access_vhost(p), topic, partition);
    enum rule_result result =
        found ? check_use(p, found->name, use, &refusal) : refuse_missing(p, topic, use, &refusal);
    *stream = result == RULE_DONE ? found : NULL;
    if (result != RULE_REFUSED) *error = KAFKA_OK;
    else if (s->refresh_failed || refusal_is_undecided(&refusal)) *error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    else if (refusal.code == REFUSED_NOT_FOUND) *error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    else *error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    return result;
}
