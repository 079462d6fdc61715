#include "router/kafka_settings.h"

#include <stdlib.h>

#include "base/split.h"
#include "router/json.h"
#include "router/members.h"
#include "router/retention_upgrade.h"

enum { SEGMENT_MS_MIN = 1000 /* Every stream segment costs two files. */ };

bool kafka_cleanup_parse(struct slice text, struct kafka_cleanup *cleanup)
{
    *cleanup = (struct kafka_cleanup){0};
    for (struct slice rest = split_trim(text); rest.size;) {
        struct slice item = split_next(&rest, ',');
        if (split_is_word(item, "compact")) cleanup->compacts = true;
        else if (split_is_word(item, "delete")) cleanup->deletes = true;
        else return false;
        if (!cleanup->compacts) cleanup->deletes_first = true;
    }
    return true;
}

const char *kafka_cleanup_text(struct kafka_cleanup cleanup)
{
    if (!cleanup.compacts) return cleanup.deletes ? "delete" : "";
    if (!cleanup.deletes) return "compact";
    return cleanup.deletes_first ? "delete,compact" : "compact,delete";
}

static bool find_cleanup(const json_t *config, struct kafka_cleanup *cleanup)
{
    struct slice text = json_text(config, KAFKA_CLEANUP_KEY);
    return text.data && kafka_cleanup_parse(text, cleanup);
}

struct kafka_cleanup kafka_cleanup_of(const json_t *config)
{
    struct kafka_cleanup cleanup;
    return find_cleanup(config, &cleanup) ? cleanup : (struct kafka_cleanup){.deletes = true};
}

int64_t kafka_config_integer(const json_t *config, const char *key, int64_t otherwise)
{
    const char *text = json_string_value(json_object_get(config, key));
    char *end;
    if (!text || !*text) return otherwise;
    int64_t number = strtoll(text, &end, 10);
    return *end ? otherwise : number;
}

static int64_t duration_of(const json_t *config, const char *key, int64_t otherwise)
{
    int64_t ms = kafka_config_integer(config, key, -1);
    return ms < 0 ? otherwise : ms;
}

/* --- The settings of a stream --- */

/* Returns true if the configuration sets a limit. */
static bool apply_limit(const json_t *config, const char *key, int64_t max, int64_t *limit)
{
    int64_t number = kafka_config_integer(config, key, INT64_MIN);
    if (number == INT64_MIN) return false;
    if (number < 0 || number > max) *limit = QUEUE_NO_LIMIT;
    else *limit = number ? number : 1;
    return *limit > 0;
}

static void apply_cleaning_times(const json_t *config, struct queue_settings *settings)
{
    struct compaction_settings *c = &settings->compaction;
    const char *text = json_string_value(json_object_get(config, "min.cleanable.dirty.ratio"));
    char *end = NULL;
    double ratio = text && *text ? strtod(text, &end) : -1;
    if (end && !*end && ratio >= 0 && ratio <= 1) c->dirty_ratio = (int64_t)(ratio * FACTOR_ONE);
    c->tombstone_ms = duration_of(config, "delete.retention.ms", c->tombstone_ms);
    c->min_lag_ms = duration_of(config, "min.compaction.lag.ms", c->min_lag_ms);
    c->max_lag_ms = duration_of(config, "max.compaction.lag.ms", c->max_lag_ms);
    settings->log_run_ms = duration_of(config, "segment.ms", settings->log_run_ms);
    if (settings->log_run_ms > 0 && settings->log_run_ms < SEGMENT_MS_MIN) settings->log_run_ms = SEGMENT_MS_MIN;
}

/* Compacting by a policy's header instead of the records' keys could remove the last value of a key. */
static void apply_cleanup(struct kafka_cleanup cleanup, struct queue_settings *settings)
{
    settings->compaction.header = (struct slice){0};
    settings->compaction.mode = COMPACTION_OFF;
    if (cleanup.compacts) settings->compaction.mode = cleanup.deletes ? COMPACTION_AND_RETENTION : COMPACTION_ONLY;
    if (!cleanup.deletes) settings->log_age_ms = settings->max_length_bytes = QUEUE_NO_LIMIT;
}

void kafka_topic_apply_config(const struct topology *t, const struct queue_record *stream,
                              struct queue_settings *settings)
{
    struct slice text = kafka_topic_config(t, stream);
    struct kafka_cleanup cleanup;
    if (!text.size || topology_level(t) < LEVEL_OF_VERSION_1) return;
    json_t *config = json_of(text, NULL);
    bool has_limit = apply_limit(config, "retention.ms", QUEUE_TIME_MS_MAX, &settings->log_age_ms);
    has_limit |= apply_limit(config, "retention.bytes", INT64_MAX, &settings->max_length_bytes);
    apply_limit(config, "segment.bytes", INT32_MAX, &settings->log_run_bytes);
    int64_t segment_ms = settings->log_run_ms;
    apply_cleaning_times(config, settings);
    if (find_cleanup(config, &cleanup)) apply_cleanup(cleanup, settings);
    else if (has_limit && settings->compaction.mode) settings->compaction.mode = COMPACTION_AND_RETENTION;
    if (!settings->compaction.mode && retention_has_old_rules(t)) settings->log_run_ms = segment_ms;
    json_decref(config);
}

/* --- The rules for records --- */

static bool mentions(struct slice text, const char *word)
{
    return text.size && memmem(text.data, text.size, word, strlen(word));
}

struct kafka_record_rules kafka_record_rules(const struct topology *t, const struct queue_record *stream)
{
    struct kafka_record_rules rules = {UINT64_MAX, INT64_MAX, INT64_MAX, 1};
    struct slice text = kafka_topic_config(t, stream);
    if (!mentions(text, "message.") && !mentions(text, "compact") && !mentions(text, KAFKA_COPIES_KEY))
        return rules; /* This saves parsing it. */
    json_t *config = json_of(text, NULL);
    rules.copies_min = kafka_config_integer(config, KAFKA_COPIES_KEY, 1);
    rules.batch_size_max = (uint64_t)kafka_config_integer(config, "max.message.bytes", -1);
    if (topology_level(t) >= LEVEL_OF_VERSION_1_1) {
        int64_t difference_ms = duration_of(config, "message.timestamp.difference.max.ms", INT64_MAX);
        rules.before_max_ms = duration_of(config, "message.timestamp.before.max.ms", difference_ms);
        rules.after_max_ms = duration_of(config, "message.timestamp.after.max.ms", difference_ms);
        struct kafka_cleanup cleanup = kafka_cleanup_of(config);
        rules.needs_keys = cleanup.compacts;
        rules.refuses_deletion = cleanup.compacts && !cleanup.deletes;
        rules.uses_append_time = slice_is(json_text(config, "message.timestamp.type"), "LogAppendTime");
    }
    json_decref(config);
    return rules;
}
