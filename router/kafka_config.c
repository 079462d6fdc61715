#include "router/kafka_config.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/field_table.h"
#include "base/hash.h"
#include "router/json.h"
#include "router/kafka_settings.h"
#include "router/members.h"
#include "router/queue_changes.h"
#include "router/topology_internal.h"

static uint32_t partition_count(const struct topology *t, struct slice vhost, struct slice name)
{
    struct kafka_topic topic;
    return kafka_topic_find(t, vhost, name, &topic) ? topic.partitions : 0;
}

static struct slice or_empty_object(struct slice config)
{
    return config.size ? config : slice_str("{}");
}

/* Returns true if the stream's configuration has changed. One from a client's argument may be no valid item. */
static bool configure(struct topology *t, const struct queue_record *stream, struct slice config)
{
    struct registry_item item = {REGISTRY_PARAMETER, stream->vhost, slice_str(KAFKA_CONFIG_COMPONENT), stream->name,
                                 or_empty_object(config)};
    if (slice_equal(or_empty_object(kafka_topic_config(t, stream)), item.value)) return false;
    if (!registry_check_value(&item, NULL)) return false;
    registry_put(t, &item);
    queue_changes_note(t, stream);
    return true;
}

uint64_t kafka_config_digest(const struct topology *t, struct slice vhost, struct slice topic)
{
    uint64_t digest = 0;
    for (uint32_t i = 0, count = partition_count(t, vhost, topic); i < count; i++) {
        const struct queue_record *stream = kafka_topic_partition(t, vhost, topic, (int32_t)i);
        if (stream && !i) digest = hash_slice(or_empty_object(kafka_topic_config(t, stream)));
        digest = hash_u64(digest + (stream ? stream->id : 0));
    }
    return digest | 1;
}

struct topology_command kafka_config_command(struct slice vhost, struct slice topic, struct slice config,
                                             uint64_t digest)
{
    struct topology_command c = registry_set_command(REGISTRY_PARAMETER, vhost, slice_str(KAFKA_CONFIG_COMPONENT),
                                                     topic, or_empty_object(config));
    c.to_exchange = true;
    c.connection = digest;
    return c;
}

bool kafka_config_is_alteration(const struct topology *t, const struct topology_command *c)
{
    return c->to_exchange && topology_level(t) >= LEVEL_OF_VERSION_1_1;
}

void kafka_config_alter(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    if (c->connection != kafka_config_digest(t, c->vhost, c->source)) {
        refuse(r, KAFKA_CONFIG_CONFLICT, "topic '%.*s' was changed meanwhile", SLICE_FORMAT(c->source));
        return;
    }
    bool has_changed = false;
    for (uint32_t i = 0, count = partition_count(t, c->vhost, c->source); change && i < count; i++) {
        const struct queue_record *stream = kafka_topic_partition(t, c->vhost, c->source, (int32_t)i);
        if (stream && configure(t, stream, c->arguments)) has_changed = true;
    }
    if (has_changed) policy_changed_for_noted(t);
}

void kafka_config_inherit(struct topology *t, const struct topology_command *bind)
{
    struct table_value topic, order;
    if (bind->to_exchange || topology_level(t) < LEVEL_OF_VERSION_1_1) return;
    if (!table_find(bind->arguments, slice_str(PARTITION_ORDER_ARGUMENT), &order)) return;
    const struct queue_record *stream = topology_queue(t, bind->vhost, bind->name);
    if (!stream || !stream->is_log || !table_find(stream->arguments, slice_str(KAFKA_TOPIC_ARGUMENT), &topic)) return;
    if (topic.type != 'S' || !slice_equal(topic.bytes, bind->source)) return;
    const struct queue_record *first = kafka_topic_partition(t, bind->vhost, bind->source, 0);
    if (first && configure(t, stream, kafka_topic_config(t, first))) policy_changed_for_noted(t);
}

static bool asks_for_compaction(const struct queue_record *stream, const json_t *config)
{
    struct kafka_cleanup cleanup;
    struct table_value key;
    struct slice list = json_text(config, KAFKA_CLEANUP_KEY);
    if (list.data && kafka_cleanup_parse(list, &cleanup)) return cleanup.compacts;
    return table_find(stream->arguments, slice_str("x-compaction-key"), &key) && key.type == 'S' && key.bytes.size;
}

/* Only strings are kept. Other values count as absent, and their text could differ between versions of the JSON library. */
static void drop_segment_ms(struct topology *t, const struct queue_record *stream, json_t *config)
{
    json_t *kept = json_object(), *value;
    const char *key;
    json_object_foreach(config, key, value)
        if (json_is_string(value) && strcmp(key, "segment.ms") != 0) json_object_set(kept, key, value);
    char *text = json_dumps(kept, JSON_COMPACT | JSON_SORT_KEYS);
    CHECK(text);
    configure(t, stream, slice_str(text));
    free(text);
    json_decref(kept);
}

void kafka_config_drop_segment_ms(struct topology *t)
{
    const struct queue_entry *entry;
    for (uint64_t cursor = 0; (entry = ordered_next(&t->queues, &cursor));) {
        const struct queue_record *stream = &entry->base;
        struct slice text = stream->is_log ? kafka_topic_config(t, stream) : (struct slice){0};
        json_t *config = text.size ? json_of(text, NULL) : NULL;
        if (json_object_get(config, "segment.ms") && !asks_for_compaction(stream, config))
            drop_segment_ms(t, stream, config);
        json_decref(config);
    }
}
