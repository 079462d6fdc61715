/* CreateTopics, CreatePartitions and DeleteTopics. Each responds when its work is done, whatever its timeout says. */
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/replicas.h"
#include "node/protocols/kafka/session/topic_id.h"
#include "node/protocols/rules/super_stream.h"
#include "router/members.h"

enum { UNSPECIFIED = -1 };
enum { CREATE_VERSION_WITH_CONFIGS = 5 };

static struct kafka_topic_result *result_of(const struct kafka_job *job)
{
    return (struct kafka_topic_result *)job->request->state + job->item;
}

static void record_result(struct kafka_session *s, struct kafka_job *job)
{
    struct kafka_topic_result *result = result_of(job);
    (void)s;
    result->error = job->error;
    result->error_message = kafka_job_message(job);
}

static struct kafka_topic_reference reference_of(const struct kafka_request *r, uint32_t item)
{
    struct kafka_topic_reference reference = {0};
    if (r->key == KAFKA_API_CREATE_TOPICS) reference.name = r->body.create_topics.topics.items[item].name;
    else if (r->key == KAFKA_API_CREATE_PARTITIONS) reference.name = r->body.create_partitions.topics.items[item].name;
    else if (r->body.delete_topics.topics.count) reference.name = r->body.delete_topics.topics.items[item];
    else reference = r->body.delete_topics.references.items[item];
    return reference;
}

static enum kafka_progress run(struct kafka_session *s, struct kafka_request *r, uint32_t count, kafka_stage *first,
                               void (*finish)(struct kafka_session *s, struct kafka_job *job))
{
    if (!r->state) {
        struct kafka_topic_result *results = r->state = kafka_arena_alloc(&r->arena, count, sizeof *results);
        for (uint32_t i = 0; i < count; i++) {
            struct kafka_topic_reference reference = reference_of(r, i);
            results[i] = (struct kafka_topic_result){.name = reference.name,
                                                     .id = reference.id,
                                                     .partition_count = UNSPECIFIED,
                                                     .replication_factor = UNSPECIFIED};
        }
    }
    enum kafka_progress progress = kafka_run_jobs(s, r, count, first, finish);
    if (progress != KAFKA_DONE) return progress;
    return kafka_respond(s, r, &(struct kafka_topics_response){.results = {.items = r->state, .count = count}});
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
        result = kafka_config_change(job, config, &change);
    }
    if (result == RULE_DONE) result = kafka_config_check(s, job, config);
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

static void record_creation(struct kafka_session *s, struct kafka_job *job)
{
    struct kafka_topic_result *result = result_of(job);
    if (!job->error && !job->has_created)
        KAFKA_JOB_FAIL(job, KAFKA_TOPIC_ALREADY_EXISTS, "Topic '%.*s' already exists.", SLICE_ARG(job->topic));
    record_result(s, job);
    if (job->error || job->request->version < CREATE_VERSION_WITH_CONFIGS) return;
    result->id = kafka_topic_id_of(s, job->topic);
    result->partition_count = (int32_t)job->partitions;
    result->replication_factor = kafka_replica_count(s, kafka_job_partition(s, job, 0));
    job->described = &result->configs;
    kafka_job_describe_topic(s, job);
}

enum kafka_progress kafka_create_topics(struct kafka_session *s, struct kafka_request *r)
{
    return run(s, r, r->body.create_topics.topics.count, create_topic, record_creation);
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
    return run(s, r, r->body.create_partitions.topics.count, add_partitions, record_result);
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

/* It runs in the same call as the checks that follow, so a new topic with the same name is not deleted instead. */
static enum rule_result name_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct kafka_topic_reference reference = reference_of(job->request, job->item);
    job->topic = reference.name;
    if (!kafka_topic_id_is_set(&reference.id)) return RULE_DONE;
    if (reference.name.size)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REQUEST, "give either a name or an ID, but not both");
    enum rule_result result = kafka_topic_id_resolve(s, &reference.id, &reference.name);
    if (result == RULE_REFUSED) return KAFKA_JOB_FAIL(job, KAFKA_UNKNOWN_TOPIC_ID, "no topic has this ID");
    job->topic = kafka_arena_copy(&job->request->arena, reference.name);
    return result;
}

static enum rule_result delete_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct principal *p = &s->principal;
    struct kafka_topic topic;
    struct declare_plan plan;
    job->deletes = true;
    enum rule_result result = name_topic(s, job);
    if (result == RULE_DONE) result = kafka_job_find_topic(s, job, KAFKA_USE_CONFIGURE, &topic);
    if (result != RULE_DONE) return result;
    result_of(job)->name = job->topic; /* An ID reveals the name only to a user who has the permission. */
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
    const struct kafka_delete_topics_request *request = &r->body.delete_topics;
    return run(s, r, request->topics.count + request->references.count, delete_topic, record_result);
}
