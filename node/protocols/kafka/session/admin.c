/* The administration family: ApiVersions, and the running of jobs. */
#include "node/protocols/kafka/session/admin.h"

#include "node/protocols/kafka/session/core.h"
#include "router/kafka_config.h"

static int16_t error_of(const struct kafka_session *s, const struct refusal *refusal)
{
    if (s->refresh_failed || refusal_is_undecided(refusal)) return KAFKA_REQUEST_TIMED_OUT;
    switch (refusal->code) {
    case REFUSED_ACCESS:
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    case REFUSED_NOT_FOUND:
        return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case REFUSED_BY_SITE:
    case REFUSED_OUTCOME_UNKNOWN:
        return KAFKA_REQUEST_TIMED_OUT;
    default:
        return KAFKA_POLICY_VIOLATION;
    }
}

enum kafka_progress kafka_run_jobs(struct kafka_session *s, struct kafka_request *r, uint32_t count, kafka_stage *first,
                                   void (*finish)(struct kafka_session *s, struct kafka_job *job))
{
    struct kafka_job *job = s->states[KAFKA_FAMILY_ADMIN];
    if (count > KAFKA_ADMIN_ITEMS_MAX && r->key != KAFKA_API_METADATA)
        return kafka_drop(s, "the request names too many topics");
    if (r->step == count) return KAFKA_DONE;
    if (!job->request) *job = (struct kafka_job){.request = r, .item = r->step, .stage = first};
    if (job->changes) return KAFKA_WAITS;
    if (job->stage && !job->error) {
        /* What a job does depends on what is missing, so it needs a topology that is up to date. */
        enum rule_result result = access_when_current(&s->principal, RULE_DONE);
        if (s->refresh_failed)
            result = rule_refuse(&job->refusal, REFUSED_OUTCOME_UNKNOWN, "the node cannot reach a majority");
        if (result == RULE_DONE) result = job->stage(s, job);
        if (result == RULE_REFUSED && !job->error) job->error = error_of(s, &job->refusal);
        return result == RULE_WAIT ? kafka_wait_for_rule(s) : KAFKA_AGAIN;
    }
    if (finish) finish(s, job);
    job->request = NULL;
    r->step++;
    return KAFKA_AGAIN;
}

enum rule_result kafka_job_next(struct kafka_job *job, kafka_stage *stage)
{
    job->stage = stage;
    job->cursor = 0;
    return RULE_DONE;
}

struct slice kafka_job_message(const struct kafka_job *job)
{
    if (!job->error) return (struct slice){0};
    return kafka_arena_copy(&job->request->arena, slice_str(refusal_reason(&job->refusal)));
}

enum rule_result kafka_job_submit(struct kafka_session *s, struct kafka_job *job, enum rule_result result,
                                  struct declare_plan *plan)
{
    const struct backend *backend = s->backend;
    if (result == RULE_DONE && plan->action == DECLARE_CHANGE && kafka_is_open(s)) {
        struct backend_channel *channel = kafka_channel(s, KAFKA_FAMILY_ADMIN, 0);
        bool goes_ahead = plan->command.type == TOPOLOGY_QUEUE_DECLARE || plan->command.type == TOPOLOGY_BIND;
        job->changes++;
        if (goes_ahead && backend->declare_ahead) backend->declare_ahead(backend->self, channel, &plan->command);
        else declare_submit(&s->principal, channel, plan);
    }
    declare_plan_close(plan);
    return result;
}

bool kafka_job_configure(struct kafka_session *s, struct kafka_job *job, const struct queue_record *stream)
{
    struct slice present = kafka_topic_config(access_topology(&s->principal), stream), none = slice_str("{}");
    struct slice wanted = job->config.size ? job->config : none;
    if (slice_equal(present.size ? present : none, wanted)) return false;
    struct declare_plan plan = {.action = DECLARE_CHANGE,
                                .command =
                                    registry_set_command(REGISTRY_PARAMETER, stream->vhost,
                                                         slice_str(KAFKA_CONFIG_COMPONENT), stream->name, wanted)};
    plan.command.queue_id = stream->id;
    kafka_job_submit(s, job, RULE_DONE, &plan);
    return true;
}

enum rule_result kafka_job_find_topic(struct kafka_session *s, struct kafka_job *job, enum kafka_use use,
                                      struct kafka_topic *topic)
{
    const struct queue_record *stream;
    int16_t error;
    bool exists = kafka_topic_find(access_topology(&s->principal), access_vhost(&s->principal), job->topic, topic);
    enum rule_result result = kafka_find_partition(s, job->topic, 0, use, &stream, &error);
    if (result != RULE_REFUSED) return result;
    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED)
        return KAFKA_JOB_FAIL(job, error, "access to the topic's streams is refused");
    if (error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION)
        return KAFKA_JOB_FAIL(job, KAFKA_REQUEST_TIMED_OUT, "the permissions cannot be checked at present");
    return exists && job->deletes ? RULE_DONE : KAFKA_JOB_FAIL(job, error, "the topic does not exist");
}

const struct queue_record *kafka_job_partition(const struct kafka_session *s, const struct kafka_job *job,
                                               uint32_t partition)
{
    const struct principal *p = &s->principal;
    return kafka_topic_partition(access_topology(p), access_vhost(p), job->topic, (int32_t)partition);
}

static void on_reply(struct kafka_session *s, uint16_t lane, const struct backend_reply *reply)
{
    struct kafka_job *job = s->states[KAFKA_FAMILY_ADMIN];
    (void)lane;
    CHECK(job->changes);
    job->changes--;
    if (job->error) return;
    if (job->retry && reply->reply_code == KAFKA_CONFIG_CONFLICT) kafka_job_next(job, job->retry);
    else if (declare_read_reply(&s->principal, job->topic, job->deletes, reply, &job->refusal) != RULE_DONE)
        job->error = error_of(s, &job->refusal);
    else if (job->creates) job->has_created = reply->created;
}

static enum kafka_progress api_versions(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_api_versions_response response = {0};
    kafka_api_list(&r->arena, &response);
    kafka_api_announce_transactions(&response);
    if (r->version < 0 || r->version > kafka_api_find(r->key)->max_version) {
        response.error = KAFKA_UNSUPPORTED_VERSION;
    } else if (r->body.api_versions.software_name.size) {
        kafka_note_name(s, &s->core->software_name, r->body.api_versions.software_name);
        kafka_note_name(s, &s->core->software_version, r->body.api_versions.software_version);
    }
    return kafka_respond(s, r, &response);
}

static const struct kafka_route routes[] = {
    {KAFKA_API_API_VERSIONS, api_versions},
    {KAFKA_API_SASL_HANDSHAKE, kafka_sasl_handshake},
    {KAFKA_API_SASL_AUTHENTICATE, kafka_sasl_authenticate},
    {KAFKA_API_METADATA, kafka_metadata},
    {KAFKA_API_CREATE_TOPICS, kafka_create_topics},
    {KAFKA_API_CREATE_PARTITIONS, kafka_create_partitions},
    {KAFKA_API_DELETE_TOPICS, kafka_delete_topics},
    {KAFKA_API_DESCRIBE_CONFIGS, kafka_describe_configs},
    {KAFKA_API_ALTER_CONFIGS, kafka_alter_configs},
    {KAFKA_API_INCREMENTAL_ALTER_CONFIGS, kafka_alter_configs},
    {KAFKA_API_DESCRIBE_CLUSTER, kafka_describe_cluster},
    {KAFKA_API_DESCRIBE_LOG_DIRS, kafka_describe_log_dirs},
    {KAFKA_API_DESCRIBE_ACLS, kafka_describe_acls},
    {KAFKA_API_CREATE_ACLS, kafka_change_acls},
    {KAFKA_API_DELETE_ACLS, kafka_change_acls},
    {KAFKA_API_DESCRIBE_QUOTAS, kafka_list_nothing},
    {KAFKA_API_LIST_REASSIGNMENTS, kafka_list_nothing},
    {0},
};

const struct kafka_family kafka_admin_family = {
    .routes = routes, .state_size = sizeof(struct kafka_job), .reply = on_reply};
