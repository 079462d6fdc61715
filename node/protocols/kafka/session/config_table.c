/* The keys of a topic's configuration, and their validation. router/kafka_settings.c gives them their effect. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/replicas.h"
#include "router/kafka_settings.h"

enum { SET, DELETE, APPEND, SUBTRACT };

#define NEVER "9223372036854775807"

const struct kafka_config_row kafka_config_table[] = {
    {"retention.ms", "-1", KAFKA_CONFIG_LONG, -1},
    {"retention.bytes", "-1", KAFKA_CONFIG_LONG, -1},
    {"segment.bytes", "500000000", KAFKA_CONFIG_INT, 14},
    {"max.message.bytes", "134217728", KAFKA_CONFIG_INT},
    {"segment.ms", "604800000", KAFKA_CONFIG_LONG, 1},
    {KAFKA_CLEANUP_KEY, "delete", KAFKA_CONFIG_LIST},
    {"delete.retention.ms", "86400000", KAFKA_CONFIG_LONG},
    {"max.compaction.lag.ms", NEVER, KAFKA_CONFIG_LONG, 1},
    {"min.cleanable.dirty.ratio", "0.5", KAFKA_CONFIG_DOUBLE},
    {"min.compaction.lag.ms", "0", KAFKA_CONFIG_LONG},
    {"message.timestamp.type", "CreateTime", KAFKA_CONFIG_STRING, .choices = "CreateTime LogAppendTime"},
    {"message.timestamp.after.max.ms", NEVER, KAFKA_CONFIG_LONG},
    {"message.timestamp.before.max.ms", NEVER, KAFKA_CONFIG_LONG},
    {"message.timestamp.difference.max.ms", NEVER, KAFKA_CONFIG_LONG},
    {KAFKA_COPIES_KEY, "1", KAFKA_CONFIG_INT, 1},
    {"remote.storage.enable", "false", KAFKA_CONFIG_BOOLEAN, .choices = "false"},

    /* These tune Kafka's storage and replication. They are stored, and have no effect. */
    {"compression.type", "producer", KAFKA_CONFIG_STRING, .choices = "producer uncompressed gzip snappy lz4 zstd"},
    {"compression.gzip.level", "-1", KAFKA_CONFIG_INT, -1},
    {"compression.lz4.level", "9", KAFKA_CONFIG_INT, 1},
    {"compression.zstd.level", "3", KAFKA_CONFIG_INT, INT32_MIN},
    {"file.delete.delay.ms", "60000", KAFKA_CONFIG_LONG},
    {"flush.messages", "1", KAFKA_CONFIG_LONG, 1},
    {"flush.ms", "0", KAFKA_CONFIG_LONG},
    {"follower.replication.throttled.replicas", "", KAFKA_CONFIG_LIST},
    {"index.interval.bytes", "4096", KAFKA_CONFIG_INT},
    {"leader.replication.throttled.replicas", "", KAFKA_CONFIG_LIST},
    {"local.retention.bytes", "-2", KAFKA_CONFIG_LONG, -2},
    {"local.retention.ms", "-2", KAFKA_CONFIG_LONG, -2},
    {"message.downconversion.enable", "false", KAFKA_CONFIG_BOOLEAN, .choices = "true false"},
    {"message.format.version", "3.0-IV1", KAFKA_CONFIG_STRING},
    {"preallocate", "false", KAFKA_CONFIG_BOOLEAN, .choices = "true false"},
    {"remote.log.copy.disable", "false", KAFKA_CONFIG_BOOLEAN, .choices = "true false"},
    {"remote.log.delete.on.disable", "false", KAFKA_CONFIG_BOOLEAN, .choices = "true false"},
    {"segment.index.bytes", "10485760", KAFKA_CONFIG_INT, 4},
    {"segment.jitter.ms", "0", KAFKA_CONFIG_LONG},
    {"unclean.leader.election.enable", "false", KAFKA_CONFIG_BOOLEAN, .choices = "true false"},
    {0},
};

/* Copies the value without the spaces around it. Returns false unless it is short and printable. */
static bool read_value(const struct kafka_config_row *row, struct slice value, char text[KAFKA_CONFIG_VALUE_SIZE])
{
    if (!value.data) return false;
    while (value.size && isspace(value.data[0])) value = slice_of(value.data + 1, value.size - 1);
    while (value.size && isspace(value.data[value.size - 1])) value.size--;
    if (value.size >= KAFKA_CONFIG_VALUE_SIZE) return false;
    for (size_t i = 0; i < value.size; i++) {
        if (value.data[i] < ' ' || value.data[i] > '~') return false;
        text[i] = (char)(row->type == KAFKA_CONFIG_BOOLEAN ? tolower(value.data[i]) : value.data[i]);
    }
    text[value.size] = '\0';
    return true;
}

static bool is_choice(const char *choices, const char *text)
{
    for (size_t size; *choices; choices += size + (choices[size] == ' ')) {
        size = strcspn(choices, " ");
        if (slice_is(slice_of(choices, size), text)) return true;
    }
    return false;
}

static bool has_type(const struct kafka_config_row *row, const char *text)
{
    char *end;
    if (row->type == KAFKA_CONFIG_DOUBLE) {
        double ratio = strtod(text, &end);
        return *text && !*end && ratio >= 0 && ratio <= 1;
    }
    if (row->type != KAFKA_CONFIG_INT && row->type != KAFKA_CONFIG_LONG) return true;
    errno = 0;
    int64_t number = strtoll(text, &end, 10);
    return *text && !*end && !errno && number >= row->min && (row->type == KAFKA_CONFIG_LONG || number <= INT32_MAX);
}

/* Replaces `text` with the list that the operation leaves. Clients compare the list as text, so it keeps its order. */
static bool change_cleanup(const json_t *config, int8_t operation, char text[KAFKA_CONFIG_VALUE_SIZE])
{
    struct kafka_cleanup given, result = {0};
    if (!kafka_cleanup_parse(slice_str(text), &given)) return false;
    if (operation != SET) result = kafka_cleanup_of(config);
    if (!result.compacts && !result.deletes) result.deletes_first = given.deletes_first;
    else if (result.compacts != result.deletes) result.deletes_first = result.deletes;
    if (given.compacts) result.compacts = operation != SUBTRACT;
    if (given.deletes) result.deletes = operation != SUBTRACT;
    snprintf(text, KAFKA_CONFIG_VALUE_SIZE, "%s", kafka_cleanup_text(result));
    return true;
}

enum rule_result kafka_config_change(struct kafka_job *job, json_t *config, const struct kafka_config_change *change)
{
    const struct kafka_config_row *row = kafka_config_table;
    char text[KAFKA_CONFIG_VALUE_SIZE];
    while (row->name && !slice_is(change->name, row->name)) row++;
    if (change->operation == DELETE || (!change->value.data && job->request->key == KAFKA_API_ALTER_CONFIGS)) {
        if (row->name) json_object_del(config, row->name); /* MirrorMaker deletes every key that its source knows. */
        return RULE_DONE;
    }
    if (!row->name)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "Unknown topic config name: %.*s", SLICE_ARG(change->name));
    if (!read_value(row, change->value, text) || !has_type(row, text))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "invalid value for %s", row->name);
    bool is_cleanup = strcmp(row->name, KAFKA_CLEANUP_KEY) == 0;
    if (change->operation != SET && !(is_cleanup && (change->operation == APPEND || change->operation == SUBTRACT)))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "%s can only be set or deleted", row->name);
    if (is_cleanup && !change_cleanup(config, change->operation, text))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "invalid value for %s: '%s' is not a list of compact and delete",
                              row->name, text);
    if (row->choices && !is_choice(row->choices, text))
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "Warren does not support %s=%s; the supported values are: %s",
                              row->name, text, row->choices);
    json_object_set_new(config, row->name, json_string(text));
    return RULE_DONE;
}

enum rule_result kafka_config_check(struct kafka_session *s, struct kafka_job *job, const json_t *config)
{
    int replicas = kafka_replica_count(s, kafka_job_partition(s, job, 0)), majority = (replicas / 2) + 1;
    if (kafka_config_integer(config, KAFKA_COPIES_KEY, 1) > majority)
        return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG,
                              KAFKA_COPIES_KEY " can be at most %d, because a majority of the topic's %d replicas "
                                               "acknowledges a write",
                              majority, replicas);
    if (kafka_config_integer(config, "min.compaction.lag.ms", 0) <=
        kafka_config_integer(config, "max.compaction.lag.ms", INT64_MAX))
        return RULE_DONE;
    return KAFKA_JOB_FAIL(job, KAFKA_INVALID_CONFIG, "min.compaction.lag.ms must not exceed max.compaction.lag.ms");
}

void kafka_config_finish(struct kafka_job *job, json_t *config)
{
    const size_t canonical = JSON_COMPACT | JSON_SORT_KEYS;
    size_t size = json_object_size(config) ? json_dumpb(config, NULL, 0, canonical) : 0;
    char *text = kafka_arena_alloc(&job->request->arena, size, 1);
    if (size) json_dumpb(config, text, size, canonical);
    job->config = slice_of(text, size);
    json_decref(config);
}
