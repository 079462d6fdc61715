/* Creates a topic, or adds partitions to it, so that no client ever sees a number of partitions that nobody asked for.
 *
 * The exchange comes first and records the number and the configuration, so the first of several creators wins, and any
 * session can complete the work. All streams are then declared, and bound from the highest number down. The first binding
 * therefore sets the new number of partitions, and that of partition 0 makes a new topic visible. */
#include <inttypes.h>
#include <stdio.h>

#include "node/formats/message/table.h"
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/rules/super_stream.h"
#include "router/vhost_objects.h"

#define AGE_ARGUMENT "x-max-age"
#define SIZE_ARGUMENT "x-max-length-bytes"

static kafka_stage check_partitions, declare_topic, read_topic, declare_streams, configure_streams, bind_streams;

enum rule_result kafka_build_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct principal *p = &s->principal;
    if (!kafka_topic_name_is_valid(job->topic) || declare_name_is_reserved(job->topic))
        return KAFKA_JOB_FAIL(
            job, KAFKA_INVALID_TOPIC,
            "a topic's name has 1 to %d letters, digits, '.', '_' and '-', and cannot begin with 'amq.'",
            KAFKA_TOPIC_NAME_MAX);
    /* A monitor would find nothing in such a topic. One that version 1.2 has created remains an ordinary topic. */
    if (job->creates && (slice_is(job->topic, "__consumer_offsets") || slice_is(job->topic, "__transaction_state")))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_TOPIC,
                              "Warren does not have Kafka's internal topics; use OffsetFetch or ListTransactions");
    if (!job->partitions || job->partitions > KAFKA_TOPIC_PARTITIONS_MAX)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_PARTITIONS, "a topic must have 1 to %d partitions",
                              KAFKA_TOPIC_PARTITIONS_MAX);
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, job->topic, &job->refusal);
    if (result != RULE_DONE) return result;
    topology_exchange_id(access_topology(p), access_vhost(p), job->topic, &job->exchange_id);
    return kafka_job_next(job, check_partitions);
}

const struct queue_record *kafka_job_own_stream(const struct kafka_session *s, const struct kafka_job *job,
                                                uint32_t partition)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    struct slice topic;
    if (job->topic.size > KAFKA_TOPIC_NAME_MAX) return NULL;
    const struct queue_record *queue =
        access_find_queue(&s->principal, kafka_partition_name(job->topic, partition, space));
    if (!queue || !queue->is_log || !amqp_table_find_string(queue->arguments, KAFKA_TOPIC_ARGUMENT, &topic))
        return NULL;
    return slice_equal(topic, job->topic) ? queue : NULL;
}

/* --- Checks, before anything changes --- */

static enum rule_result check_limits(struct kafka_session *s, struct kafka_job *job)
{
    const struct topology *t = access_topology(&s->principal);
    struct slice vhost = access_vhost(&s->principal);
    uint64_t needed = 0, cluster_max = s->principal.settings->cluster_queue_max;
    int64_t vhost_max = registry_limit(t, REGISTRY_VHOST_LIMIT, vhost, slice_str("max-queues"), (struct slice){0});
    if (!cluster_max && vhost_max < 0) return RULE_DONE;
    for (uint32_t i = 0; i < job->partitions && (!cluster_max || needed <= cluster_max); i++)
        needed += !kafka_job_partition(s, job, i) && !kafka_job_own_stream(s, job, i);
    if (needed && cluster_max && topology_queue_count(t) + needed > cluster_max)
        return KAFKA_JOB_FAIL(job, KAFKA_POLICY_VIOLATION, "the partitions would exceed cluster_queue_limit");
    if (!needed || vhost_max < 0) return RULE_DONE;
    if (needed + vhost_queue_count(t, vhost) <= (uint64_t)vhost_max) return RULE_DONE;
    return KAFKA_JOB_FAIL(job, KAFKA_POLICY_VIOLATION, "the partitions would exceed the vhost's limit max-queues");
}

/* Another queue would become a partition, with all its messages. */
static enum rule_result refuse_name(struct kafka_job *job, struct slice name)
{
    return KAFKA_JOB_FAIL(job, KAFKA_INVALID_TOPIC, "a partition needs the name '%.*s', which another queue has",
                          SLICE_ARG(name));
}

static enum rule_result check_partitions(struct kafka_session *s, struct kafka_job *job)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    struct binding b = {.source = job->topic, .destination = kafka_partition_name(job->topic, job->cursor, space)};
    b.routing_key = slice_str(space + job->topic.size + 1);
    if (!kafka_job_partition(s, job, job->cursor)) {
        enum rule_result result = super_stream_check_partition(&s->principal, &b, &job->refusal);
        if (result != RULE_DONE) return result;
        if (access_find_queue(&s->principal, b.destination) && !kafka_job_own_stream(s, job, job->cursor))
            return refuse_name(job, b.destination);
    }
    if (!job->cursor && check_limits(s, job) != RULE_DONE) return RULE_REFUSED;
    return ++job->cursor < job->partitions ? RULE_DONE : kafka_job_next(job, declare_topic);
}

/* --- The exchange --- */

static enum rule_result declare_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct principal *p = &s->principal;
    struct declare_plan plan;
    struct buf arguments = {0};
    if (!job->creates || topology_exchange(access_topology(p), access_vhost(p), job->topic))
        return kafka_job_next(job, read_topic);
    job->has_created = job->only_validates;
    if (job->only_validates) return kafka_job_next(job, NULL);
    amqp_table_put_integer(&arguments, KAFKA_PARTITIONS_ARGUMENT, job->partitions);
    if (job->config.size) amqp_table_put_string(&arguments, KAFKA_CONFIG_ARGUMENT, job->config);
    enum rule_result result = super_stream_plan_exchange(p, job->topic, buf_slice(&arguments), &plan, &job->refusal);
    buf_close(&arguments);
    if (result == RULE_DONE) kafka_job_next(job, read_topic);
    return kafka_job_submit(s, job, result, &plan);
}

static enum rule_result check_same_topic(struct kafka_session *s, struct kafka_job *job)
{
    const struct principal *p = &s->principal;
    uint64_t id;
    if (topology_exchange_id(access_topology(p), access_vhost(p), job->topic, &id) && id == job->exchange_id)
        return RULE_DONE;
    return KAFKA_JOB_FAIL(job, KAFKA_UNKNOWN_TOPIC_OR_PARTITION, "the topic was deleted meanwhile");
}

static enum rule_result read_topic(struct kafka_session *s, struct kafka_job *job)
{
    const struct topology *t = access_topology(&s->principal);
    const struct queue_record *first = kafka_job_partition(s, job, 0);
    struct slice vhost = access_vhost(&s->principal), config = {0};
    struct kafka_topic topic;
    if (job->creates) topology_exchange_id(t, vhost, job->topic, &job->exchange_id);
    if (check_same_topic(s, job) != RULE_DONE) return RULE_REFUSED;
    bool exists = kafka_topic_find(t, vhost, job->topic, &topic);
    if (!exists && topic.exchange && job->request->key == KAFKA_API_METADATA)
        return KAFKA_JOB_FAIL(job, KAFKA_LEADER_NOT_AVAILABLE, "the super stream has no partitions yet");
    if (!exists || !topic.exchange)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_TOPIC, "an exchange that is not a topic has this name");
    if (job->only_validates || (job->creates && !topic.is_being_created)) return kafka_job_next(job, NULL);
    if (job->creates) job->partitions = topic.partitions;
    job->creates = false;
    if (first) config = kafka_topic_config(t, first);
    else amqp_table_find_string(topic.exchange->arguments, KAFKA_CONFIG_ARGUMENT, &config);
    job->config = kafka_arena_copy(&job->request->arena, config);
    return kafka_job_next(job, declare_streams);
}

/* --- The partitions --- */

typedef enum rule_result partition_step(struct kafka_session *s, struct kafka_job *job, uint32_t partition);

/* Takes the step for the next partitions, until `window` changes are outstanding. */
static enum rule_result for_partitions(struct kafka_session *s, struct kafka_job *job, partition_step *step,
                                       unsigned window, kafka_stage *next)
{
    if (check_same_topic(s, job) != RULE_DONE) return RULE_REFUSED;
    if (!s->backend->declare_ahead) window = 1;
    for (; job->cursor < job->partitions; job->cursor++) {
        uint32_t partition = next ? job->cursor : job->partitions - 1 - job->cursor; /* The last stage counts down. */
        if (job->changes >= window || job->error || !kafka_is_open(s)) return RULE_DONE;
        enum rule_result result = kafka_job_partition(s, job, partition) ? RULE_DONE : step(s, job, partition);
        if (result != RULE_DONE) return result;
    }
    return kafka_job_next(job, next);
}

/* As arguments, the defaults give way to policies and to the topic's configuration, and stay when that is replaced. */
static void put_default_retention(const struct kafka_settings *settings, struct buf *arguments)
{
    enum { MS_PER_S = 1000 };
    char age[sizeof "-9223372036854775807s"];
    snprintf(age, sizeof age, "%" PRId64 "s", (settings->default_retention_ms + MS_PER_S - 1) / MS_PER_S);
    if (settings->default_retention_ms > 0) amqp_table_put_string(arguments, AGE_ARGUMENT, slice_str(age));
    if (settings->default_retention_bytes > 0)
        amqp_table_put_integer(arguments, SIZE_ARGUMENT, settings->default_retention_bytes);
}

static void copy_default_retention(struct slice from, struct buf *arguments)
{
    struct amqp_value size;
    struct slice age;
    if (amqp_table_find_string(from, AGE_ARGUMENT, &age)) amqp_table_put_string(arguments, AGE_ARGUMENT, age);
    if (amqp_table_find(from, SIZE_ARGUMENT, &size)) amqp_table_put_integer(arguments, SIZE_ARGUMENT, size.integer);
}

/* A new partition of another protocol's super stream gets the limits and replicas of the first one. */
static void put_arguments(const struct kafka_session *s, const struct kafka_job *job, struct buf *arguments)
{
    const struct queue_record *first = kafka_job_partition(s, job, 0);
    amqp_table_put_string(arguments, KAFKA_TOPIC_ARGUMENT, job->topic);
    if (first && !kafka_job_own_stream(s, job, 0)) {
        buf_put_slice(arguments, first->arguments);
        return;
    }
    amqp_table_put_string(arguments, "x-queue-type", slice_str("stream"));
    if (job->config.size) amqp_table_put_string(arguments, KAFKA_CONFIG_ARGUMENT, job->config);
    const struct queue_record *model = kafka_job_own_stream(s, job, 0);
    if (model) copy_default_retention(model->arguments, arguments);
    else put_default_retention(s->settings, arguments);
}

static enum rule_result declare_stream(struct kafka_session *s, struct kafka_job *job, uint32_t partition)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    struct queue_request request = {.name = kafka_partition_name(job->topic, partition, space), .durable = true};
    struct declare_plan plan;
    struct buf arguments = {0};
    if (access_find_queue(&s->principal, request.name)) return RULE_DONE;
    put_arguments(s, job, &arguments);
    request.arguments = buf_slice(&arguments);
    enum rule_result result =
        kafka_job_submit(s, job, declare_queue(&s->principal, &request, &plan, &job->refusal), &plan);
    buf_close(&arguments);
    return result;
}

/* A stream may be left from an interrupted attempt that had another configuration. An additional partition inherits
 * the configuration when it is bound. */
static enum rule_result configure_stream(struct kafka_session *s, struct kafka_job *job, uint32_t partition)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    struct slice name = kafka_partition_name(job->topic, partition, space);
    const struct queue_record *stream = kafka_job_own_stream(s, job, partition);
    if (!stream && access_find_queue(&s->principal, name)) return refuse_name(job, name);
    if (!stream) return KAFKA_JOB_FAIL(job, KAFKA_UNKNOWN_TOPIC_OR_PARTITION, "a partition was deleted meanwhile");
    enum rule_result result = access_check(&s->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, name, &job->refusal);
    if (result == RULE_DONE && !kafka_job_partition(s, job, 0)) kafka_job_configure(s, job, stream);
    return result;
}

static enum rule_result bind_stream(struct kafka_session *s, struct kafka_job *job, uint32_t partition)
{
    char space[KAFKA_STREAM_NAME_SIZE];
    struct binding b = {.source = job->topic, .destination = kafka_partition_name(job->topic, partition, space)};
    struct declare_plan plan;
    b.routing_key = slice_str(space + job->topic.size + 1);
    return kafka_job_submit(s, job, super_stream_plan_binding(&s->principal, b, partition, &plan, &job->refusal),
                            &plan);
}

static enum rule_result declare_streams(struct kafka_session *s, struct kafka_job *job)
{
    return for_partitions(s, job, declare_stream, KAFKA_CHANGES_MAX, configure_streams);
}

static enum rule_result configure_streams(struct kafka_session *s, struct kafka_job *job)
{
    return for_partitions(s, job, configure_stream, 1, bind_streams);
}

static enum rule_result bind_streams(struct kafka_session *s, struct kafka_job *job)
{
    return for_partitions(s, job, bind_stream, KAFKA_CHANGES_MAX, NULL);
}
