/* DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. Each partition has a copy of its topic's configuration. */
#include <inttypes.h>

#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/topic_settings.h"
#include "router/json.h"
#include "router/kafka_config.h"
#include "router/members.h"

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4 };
enum { SOURCE_TOPIC = 1, SOURCE_BROKER_FILE = 4, SOURCE_DEFAULT = 5 };
enum { ENTRIES_MAX = 40 /* of one resource */ };

/* Returns a new object with the configuration of the job's topic, or with the job's own if that does not exist. */
static json_t *read_config(const struct kafka_session *s, const struct kafka_job *job)
{
    const struct queue_record *first = kafka_job_partition(s, job, 0);
    struct slice text = first ? kafka_topic_config(access_topology(&s->principal), first) : job->config;
    json_t *config = text.size ? json_of(text, NULL) : NULL;
    if (json_is_object(config)) return config;
    json_decref(config);
    return json_object();
}

/* --- Describing --- */

static struct kafka_describe_configs_result *description_of(const struct kafka_job *job)
{
    return (struct kafka_describe_configs_result *)job->request->state + job->item;
}

static void add_entry(struct kafka_job *job, const char *name, struct slice value, int8_t type, int8_t source)
{
    const struct kafka_describe_configs_request *request = &job->request->body.describe_configs;
    bool has_options = job->request->key == KAFKA_API_DESCRIBE_CONFIGS;
    const kafka_slices *keys = has_options ? &request->resources.items[job->item].keys : &(kafka_slices){0};
    kafka_described_configs *configs = job->described;
    struct kafka_arena *arena = &job->request->arena;
    bool is_wanted = !keys->count;
    for (uint32_t i = 0; i < keys->count; i++) is_wanted |= slice_is(keys->items[i], name);
    if (!is_wanted) return;
    if (!configs->items) configs->items = kafka_arena_alloc(arena, ENTRIES_MAX, sizeof *configs->items);
    CHECK(configs->count < ENTRIES_MAX);
    struct kafka_described_config *entry = &configs->items[configs->count++];
    *entry = (struct kafka_described_config){.name = slice_str(name),
                                             .value = value,
                                             .is_read_only = source == SOURCE_BROKER_FILE,
                                             .is_default = source == SOURCE_DEFAULT,
                                             .source = source,
                                             .type = type};
    if (!has_options || !request->include_synonyms) return;
    KAFKA_ALLOC(arena, entry->synonyms, 1);
    entry->synonyms.items[0] = (struct kafka_config_synonym){entry->name, value, source};
}

static struct slice digits(const struct kafka_job *job, int64_t number)
{
    return kafka_arena_printf(&job->request->arena, "%" PRId64, number);
}

/* Kafka has no source for the values of arguments and policies. */
static void add_setting(void *arg, const struct kafka_topic_setting *setting)
{
    struct kafka_job *job = arg;
    add_entry(job, setting->name, kafka_arena_copy(&job->request->arena, setting->value), setting->type,
              setting->source == KAFKA_SETTING_OF_TOPIC ? SOURCE_TOPIC : SOURCE_DEFAULT);
}

void kafka_job_describe_topic(struct kafka_session *s, struct kafka_job *job)
{
    json_t *config = read_config(s, job);
    kafka_topic_settings_visit(access_topology(&s->principal), kafka_job_partition(s, job, 0), config,
                               s->principal.settings->message_size_max, add_setting, job);
    json_decref(config);
}

static void describe_broker(const struct kafka_session *s, struct kafka_job *job)
{
    const struct topology *t = access_topology(&s->principal);
    uint32_t replicas = topology_usual_replicas(t), nodes = topology_member_count(t);
    int64_t retention_ms = s->settings->default_retention_ms, retention_bytes = s->settings->default_retention_bytes;
    const struct {
        const char *name;
        struct slice value;
        int8_t type;
    } entries[] = {
        {"auto.create.topics.enable", slice_str(s->settings->creates_topics ? "true" : "false"), KAFKA_CONFIG_BOOLEAN},
        {"broker.id", job->topic, KAFKA_CONFIG_INT},
        {"default.replication.factor", digits(job, replicas < nodes ? replicas : nodes), KAFKA_CONFIG_INT},
        {"delete.topic.enable", slice_str("true"), KAFKA_CONFIG_BOOLEAN},
        {"group.initial.rebalance.delay.ms", digits(job, s->settings->initial_rebalance_delay_ms), KAFKA_CONFIG_INT},
        /* Consoles choose their features by this. */
        {"inter.broker.protocol.version", slice_str("3.2-IV0"), KAFKA_CONFIG_STRING},
        {"log.cleaner.enable", slice_str("true"), KAFKA_CONFIG_BOOLEAN},
        {"log.cleanup.policy", slice_str("delete"), KAFKA_CONFIG_LIST},
        {"log.message.timestamp.type", slice_str("CreateTime"), KAFKA_CONFIG_STRING},
        {"log.retention.bytes", digits(job, retention_bytes > 0 ? retention_bytes : -1), KAFKA_CONFIG_LONG},
        {"log.retention.ms", digits(job, retention_ms > 0 ? retention_ms : -1), KAFKA_CONFIG_LONG},
        {"message.max.bytes", digits(job, (int64_t)s->principal.settings->message_size_max), KAFKA_CONFIG_INT},
        {"num.partitions", digits(job, s->settings->default_partitions), KAFKA_CONFIG_INT},
        {"socket.request.max.bytes", digits(job, s->settings->request_size_max), KAFKA_CONFIG_INT},
    };
    for (size_t i = 0; i < sizeof entries / sizeof *entries; i++)
        add_entry(job, entries[i].name, entries[i].value, entries[i].type, SOURCE_BROKER_FILE);
}

static enum rule_result describe(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_describe_configs_resource *resource =
        &job->request->body.describe_configs.resources.items[job->item];
    struct kafka_topic topic;
    job->topic = resource->name;
    job->described = &description_of(job)->configs;
    if (resource->type == RESOURCE_TOPIC) {
        enum rule_result result = kafka_job_find_topic(s, job, KAFKA_USE_DESCRIBE, &topic);
        if (result != RULE_DONE) return result;
        kafka_job_describe_topic(s, job);
    } else if (resource->type != RESOURCE_BROKER) {
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REQUEST, "only topics and brokers have a configuration");
    } else if (resource->name.size) { /* An empty name asks for the dynamic defaults, of which there are none. */
        describe_broker(s, job);
    }
    return kafka_job_next(job, NULL);
}

static void finish_description(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_describe_configs_resource *resource =
        &job->request->body.describe_configs.resources.items[job->item];
    struct kafka_describe_configs_result *result = description_of(job);
    (void)s;
    result->error = job->error;
    result->error_message = kafka_job_message(job);
    result->type = resource->type;
    result->name = resource->name;
}

enum kafka_progress kafka_describe_configs(struct kafka_session *s, struct kafka_request *r)
{
    uint32_t count = r->body.describe_configs.resources.count;
    if (!r->state) r->state = kafka_arena_alloc(&r->arena, count, sizeof(struct kafka_describe_configs_result));
    enum kafka_progress progress = kafka_run_jobs(s, r, count, describe, finish_description);
    struct kafka_describe_configs_response response = {.results = {.items = r->state, .count = count}};
    return progress == KAFKA_DONE ? kafka_respond(s, r, &response) : progress;
}

/* --- Altering --- */

static enum rule_result alter_topic(struct kafka_session *s, struct kafka_job *job)
{
    struct declare_plan plan = {
        .action = DECLARE_CHANGE,
        .command = kafka_config_command(access_vhost(&s->principal), job->topic, job->config, job->digest)};
    return kafka_job_submit(s, job, kafka_job_next(job, NULL), &plan);
}

/* Checks the permission for each partition, and then alters them all at once. */
static enum rule_result alter_partitions(struct kafka_session *s, struct kafka_job *job)
{
    if (job->cursor == job->partitions) return job->only_validates ? kafka_job_next(job, NULL) : alter_topic(s, job);
    const struct queue_record *stream = kafka_job_partition(s, job, (job->cursor + 1) % job->partitions);
    if (stream) {
        enum rule_result result =
            access_check(&s->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, stream->name, &job->refusal);
        if (result != RULE_DONE) return result;
    }
    job->cursor++;
    return RULE_DONE;
}

static enum rule_result alter(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_alter_configs_request *request = &job->request->body.alter_configs;
    const struct kafka_alter_configs_resource *resource = &request->resources.items[job->item];
    struct kafka_topic topic;
    if (resource->type != RESOURCE_TOPIC)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_REQUEST, "only a topic's configuration can be altered");
    job->topic = resource->name;
    job->only_validates = request->validate_only;
    enum rule_result result = kafka_job_find_topic(s, job, KAFKA_USE_CONFIGURE, &topic);
    if (result != RULE_DONE) return result;
    json_t *config = job->request->key == KAFKA_API_ALTER_CONFIGS ? json_object() : read_config(s, job);
    for (uint32_t i = 0; i < resource->configs.count && result == RULE_DONE; i++)
        result = kafka_config_change(job, config, &resource->configs.items[i]);
    if (result == RULE_DONE) result = kafka_config_check(s, job, config);
    kafka_config_finish(job, config);
    job->partitions = topic.partitions;
    job->digest = kafka_config_digest(access_topology(&s->principal), access_vhost(&s->principal), job->topic);
    job->retry = alter;
    return result == RULE_DONE ? kafka_job_next(job, alter_partitions) : result;
}

static void finish_alteration(struct kafka_session *s, struct kafka_job *job)
{
    const struct kafka_alter_configs_resource *resource = &job->request->body.alter_configs.resources.items[job->item];
    struct kafka_alter_configs_result *results = job->request->state;
    (void)s;
    results[job->item] =
        (struct kafka_alter_configs_result){job->error, kafka_job_message(job), resource->type, resource->name};
}

enum kafka_progress kafka_alter_configs(struct kafka_session *s, struct kafka_request *r)
{
    uint32_t count = r->body.alter_configs.resources.count;
    if (!r->state) r->state = kafka_arena_alloc(&r->arena, count, sizeof(struct kafka_alter_configs_result));
    enum kafka_progress progress = kafka_run_jobs(s, r, count, alter, finish_alteration);
    struct kafka_alter_configs_response response = {.results = {.items = r->state, .count = count}};
    return progress == KAFKA_DONE ? kafka_respond(s, r, &response) : progress;
}
