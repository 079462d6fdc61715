#include "node/protocols/kafka/session/topic_settings.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/u64.h"
#include "node/protocols/kafka/session/admin.h"
#include "router/json.h"
#include "router/kafka_settings.h"
#include "router/policy.h"

struct stream_values {
    struct queue_settings settings;
    uint64_t batch_size_max;
    char text[KAFKA_CONFIG_VALUE_SIZE]; /* of the last value that was returned */
};

static struct slice digits(struct stream_values *v, int64_t number)
{
    snprintf(v->text, sizeof v->text, "%" PRId64, number);
    return slice_str(v->text);
}

/* Arguments and policies can also set these limits. Returns a negative number for other keys, and for no limit. */
static int64_t limit_in_force(const struct stream_values *v, struct slice key)
{
    if (slice_is(key, "retention.ms")) return v->settings.log_age_ms;
    if (slice_is(key, "retention.bytes")) return v->settings.max_length_bytes;
    if (slice_is(key, "segment.bytes")) return v->settings.log_run_bytes;
    return slice_is(key, "max.message.bytes") ? (int64_t)v->batch_size_max : -1;
}

/* Returns the value that arguments and policies give a key of compaction, or a null slice. */
static struct slice inherited_value(struct stream_values *v, struct slice key)
{
    const struct compaction_settings *c = &v->settings.compaction;
    int64_t ms = -1;
    if (slice_is(key, KAFKA_CLEANUP_KEY) && c->mode)
        return slice_str(kafka_cleanup_text((struct kafka_cleanup){true, c->mode == COMPACTION_AND_RETENTION}));
    if (slice_is(key, "min.cleanable.dirty.ratio") && c->dirty_ratio >= 0) {
        snprintf(v->text, sizeof v->text, "%g", (double)c->dirty_ratio / FACTOR_ONE);
        return slice_str(v->text);
    }
    if (slice_is(key, "segment.bytes") && c->mode) return digits(v, COMPACTION_SEGMENT_BYTES);
    if (slice_is(key, "segment.ms")) ms = v->settings.log_run_ms;
    if (slice_is(key, "delete.retention.ms")) ms = c->tombstone_ms;
    if (slice_is(key, "min.compaction.lag.ms")) ms = c->min_lag_ms;
    if (slice_is(key, "max.compaction.lag.ms")) ms = c->max_lag_ms;
    return ms > 0 ? digits(v, ms) : (struct slice){0};
}

/* `v` is NULL without a stream. The value may borrow from it. */
static struct kafka_topic_setting setting_of(const struct kafka_config_row *row, const json_t *config,
                                             struct stream_values *v)
{
    struct slice key = slice_str(row->name), own = json_text(config, row->name), value = {0};
    if (own.size >= KAFKA_CONFIG_VALUE_SIZE) own = (struct slice){0}; /* Another protocol has declared it. */
    int64_t limit = v ? limit_in_force(v, key) : -1;
    if (limit >= 0 && !slice_is(own, "0")) value = digits(v, limit);
    else if (own.data) value = own;
    else if (v) value = inherited_value(v, key);
    if (!value.data) value = slice_str(row->default_value);
    bool is_default = slice_is(value, row->default_value) || slice_is(key, "max.message.bytes");
    enum kafka_setting_source source = is_default ? KAFKA_SETTING_DEFAULT : KAFKA_SETTING_OF_STREAM;
    return (struct kafka_topic_setting){row->name, value, row->type, own.data ? KAFKA_SETTING_OF_TOPIC : source};
}

void kafka_topic_settings_visit(const struct topology *t, const struct queue_record *stream, const json_t *config,
                                uint64_t message_size_max, kafka_setting_visitor *visit, void *arg)
{
    struct stream_values values = {0};
    bool has_values = stream && policy_queue_arguments(t, stream, &values.settings);
    if (has_values) values.batch_size_max = u64_min(kafka_record_rules(t, stream).batch_size_max, message_size_max);
    for (const struct kafka_config_row *row = kafka_config_table; row->name; row++) {
        struct kafka_topic_setting setting = setting_of(row, config, has_values ? &values : NULL);
        visit(arg, &setting);
    }
}
