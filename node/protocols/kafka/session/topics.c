/* CreateTopics, CreatePartitions and DeleteTopics. Each responds when its work is done, whatever its timeout says. */
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/rules/super_stream.h"
#include "router/members.h"

enum { UNSPECIFIED = -1 };

static void record_result(struct kafka_session *s, struct kafka_job *job)
{
    struct kafka_named_result *result = (struct kafka_named_result *)job->request->state + job->item;
    (void)s;
    if (job->request->key == KAFKA_API_CREATE_TOPICS && !job->error && !job->has_created)
        KAFKA_JOB_FAIL(job, KAFKA_TOPIC_ALREADY_EXISTS, "Topic '%.*s' already exists.", SLICE_ARG(job->topic));
    result->error = job->error;
    result->error_message = kafka_job_message(job);
}

static struct slice name_of(const struct kafka_request *r, uint32_t item)
{
    if (r->key == KAFKA_API_CREATE_TOPICS) return r->body.create_topics.topics.items[item].name;
    if (r->key == KAFKA_API_CREATE_PARTITIONS) return r->body.create_partitions.topics.items[item].name;
    return r->body.delete_topics.topics.items[item];
}

/* The three responses have the same members. */
static enum kafka_progress run(struct kafka_session *s, struct kafka_request *r, uint32_t count, kafka_stage *first)
{
    if (!r->state) r->state = kafka_arena_alloc(&r->arena, count, sizeof(struct kafka_named_result));
    enum kafka_progress progress = kafka_run_jobs(s, r, count, first, record_result);
    if (progress != KAFKA_DONE) return progress;
    union kafka_response_body response = {.create_topics.results = {.items = r->state, .count = count}};
    for (uint32_t i = 0; i < count; i++) response.create_topics.results.items[i].name = name_of(r, i);
    return kafka_respond(s, r, &response);
}

/* --- CreateTopics --- */

/* Warren places the replicas itself, but does not pretend to have more of them than it has nodes. */
static enum rule_result read_layout(struct kafka_session *s, struct kafka_job *job, const struct kafka_new_topic *topic)
{
    int32_t nodes = (int32_t)topology_member_count(access_topology(&s->principal)), factor = topic->replication_factor;
    job->partitions = (uint32_t)topic->partition_count;
    if (topic->partition_count == UNSPECIFIED) job->partitions = s->settings->default_partitions;
    if (!factor || factor < UNSPECIFIED || (nodes && factor > nodes))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REPLICATION_FACTOR,
                              "the replication factor must be from 1 to the number of nodes, which is %d", nodes);
    if (!topic->assignments.count) return RULE_DONE;
    if (topic->partition_count != UNSPECIFIED || factor != UNSPECIFIED)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REQUEST, "give either an assignment or the numbers, but not both");
    job->partitions = topic->assignments.count;
    for (uint32_t i = 0; i < job->partitions; i++)
        if ((uint32_t)topic->assignments.items[i].index >= job->partitions)
            return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REPLICA_ASSIGNMENT, "partitions must be numbered from 0");
    return RULE_DONE;
}

static enum rule_result read_config(struct kafka_session *s, struct kafka_job *job, const struct kafka_new_topic *topic)
{
    enum rule_result result = RULE_DONE;
    json_t *config = json_object();
    for (uint32_t i = 0; i < topic->configs.count && result == RULE_DONE; i++) {
        struct kafka_config_change change = {.name = topic->configs.items[i].name,
                                             .value = topic->configs.items[i].value};
        result = kafka_config_change(s, job, config, &change);
    }
    if (result == RULE_DONE) result = kafka_config_check(job, config);
    kafka_config_finish(job, config);
    return result;
}

static enum rule_result create_topic(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_create_topics_request *request = &job->request->body.create_topics;
    const struct kafka_new_topic *topic = &request->topics.items[job->item];
    struct kafka_topic existing;
    job->topic = topic->name;
    job->only_validates = request->validate_only;
    job->creates = true;
    if (kafka_job_partition(s, job, 0)) {
        enum rule_result result = kafka_job_find_topic(s, job, KAFKA_USE_DESCRIBE, &existing);
        return result == RULE_DONE ? kafka_job_next(job, NULL) : result;
    }
    if (read_layout(s, job, topic) != RULE_DONE || read_config(s, job, topic) != RULE_DONE) return RULE_REFUSED;
    return kafka_job_next(job, kafka_build_topic);
}

enum kafka_progress kafka_create_topics(struct kafka_session *s, struct kafka_request *r)
{
    return run(s, r, r->body.create_topics.topics.count, create_topic);
}

/* --- CreatePartitions --- */

static bool has_all_partitions(const struct kafka_session *s, const struct kafka_job *job)
{
    for (uint32_t i = 0; i < job->partitions; i++)
        if (!kafka_job_partition(s, job, i)) return false;
    return true;
}

static enum rule_result add_partitions(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_create_partitions_request *request = &job->request->body.create_partitions;
    const struct kafka_create_partitions_topic *wanted = &request->topics.items[job->item];
    struct kafka_topic topic;
    job->topic = wanted->name;
    job->only_validates = request->validate_only;
    job->partitions = (uint32_t)wanted->partition_count;
    enum rule_result result = kafka_job_find_topic(s, job, KAFKA_USE_CONFIGURE, &topic);
    if (result != RULE_DONE) return result;
    if (job->partitions < topic.partitions || has_all_partitions(s, job))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_PARTITIONS, "the topic already has %u partitions", topic.partitions);
    if (!topic.exchange)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_PARTITIONS, "the topic is a plain stream, which has one partition");
    if (wanted->assignments.count && wanted->assignments.count != job->partitions - topic.partitions)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REPLICA_ASSIGNMENT, "each new partition needs one assignment");
    return kafka_job_next(job, kafka_build_topic);
}

enum kafka_progress kafka_create_partitions(struct kafka_session *s, struct kafka_request *r)
{
    return run(s, r, r->body.create_partitions.topics.count, add_partitions);
}

/* --- DeleteTopics --- */

/* Another session may have deleted the topic, and a third may have created a new one. */
static bool is_gone(const struct kafka_session *s, const struct kafka_job *job)
{
    const struct principal *p = &s->principal;
    uint64_t id;
    return !topology_exchange_id(access_topology(p), access_vhost(p), job->topic, &id) || id != job->exchange_id;
}

static enum rule_result delete_rest(struct kafka_session *s, struct kafka_job *job)
{
    struct declare_plan plan;
    if (is_gone(s, job)) return kafka_job_next(job, NULL);
    enum rule_result result = super_stream_delete(&s->principal, job->topic, 1, &plan, &job->refusal);
    if (result == RULE_DONE && super_stream_delete_ends(&plan)) kafka_job_next(job, NULL);
    return kafka_job_submit(s, job, result, &plan);
}

static enum rule_result delete_stream(struct kafka_session *s, struct kafka_job *job, struct slice name)
{
    struct declare_plan plan;
    return kafka_job_submit(s, job, declare_delete_queue(&s->principal, name, 0, &plan, &job->refusal), &plan);
}

/* This includes the streams that an interrupted creation has not bound. Partition 0 goes last, because a topic without
 * it would be completed again. */
static enum rule_result delete_own_streams(struct kafka_session *s, struct kafka_job *job)
{
    if (is_gone(s, job)) return kafka_job_next(job, NULL);
    for (; job->cursor < job->partitions; job->cursor++) {
        const struct queue_record *stream = kafka_job_own_stream(s, job, (job->cursor + 1) % job->partitions);
        if (!stream) continue;
        enum rule_result result = delete_stream(s, job, stream->name);
        job->cursor += result == RULE_DONE;
        return result;
    }
    return kafka_job_next(job, delete_rest);
}

static enum rule_result delete_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct principal *p = &s->principal;
    struct kafka_topic topic;
    struct declare_plan plan;
    job->topic = name_of(job->request, job->item);
    job->deletes = true;
    enum rule_result result = kafka_job_find_topic(s, job, KAFKA_USE_CONFIGURE, &topic);
    if (result != RULE_DONE) return result;
    if (!topic.exchange) {
        result = delete_stream(s, job, job->topic);
        return result == RULE_DONE ? kafka_job_next(job, NULL) : result;
    }
    job->partitions = topic.partitions;
    while (job->partitions < KAFKA_TOPIC_PARTITIONS_MAX && kafka_job_own_stream(s, job, job->partitions))
        job->partitions++;
    topology_exchange_id(access_topology(p), access_vhost(p), job->topic, &job->exchange_id);
    result = super_stream_delete(p, job->topic, 0, &plan, &job->refusal); /* It checks all permissions. */
    declare_plan_close(&plan);
    return result == RULE_DONE ? kafka_job_next(job, delete_own_streams) : result;
}

enum kafka_progress kafka_delete_topics(struct kafka_session *s, struct kafka_request *r)
{
    return run(s, r, r->body.delete_topics.topics.count, delete_topic);
}
