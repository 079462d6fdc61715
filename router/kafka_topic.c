#include "router/kafka_topic.h"

#include <stdio.h>

#include "base/field_table.h"
#include "base/split.h"
#include "router/topology_internal.h"

enum { NUMBER_SIZE = 12, SEARCHED_BINDINGS_MAX = 1024 /* Other protocols create no larger super streams. */ };

bool kafka_topic_name_is_valid(struct slice name)
{
    if (!name.size || name.size > KAFKA_TOPIC_NAME_MAX || slice_is(name, ".") || slice_is(name, "..")) return false;
    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_letter && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-') return false;
    }
    return true;
}

/* Returns an argument that is an integer or its digits, or -1 unless it is from 0 to `max`. */
static int32_t small_argument(struct slice arguments, const char *name, int32_t max)
{
    struct table_value value;
    if (!table_find(arguments, slice_str(name), &value)) return -1;
    if (value.type == 'S') return (int32_t)split_number(value.bytes, max);
    int64_t number = table_value_is_integer(&value) ? value.integer : -1;
    return number >= 0 && number <= max ? (int32_t)number : -1;
}

/* Returns -1 if the binding does not make a partition. */
static int32_t partition_of(const struct binding_record *b)
{
    if (!b->to_queue || !b->to_queue->base.is_log) return -1;
    return small_argument(b->arguments, PARTITION_ORDER_ARGUMENT, KAFKA_TOPIC_PARTITIONS_MAX - 1);
}

static bool is_super_stream(const struct exchange_record *x)
{
    struct table_value value;
    return x && table_find(x->base.arguments, slice_str(SUPER_STREAM_ARGUMENT), &value) && value.type == 't' &&
           value.integer;
}

static const struct exchange_record *find_super_stream(const struct topology *t, struct slice vhost, struct slice name)
{
    const struct exchange_record *x = (const struct exchange_record *)topology_exchange(t, vhost, name);
    return is_super_stream(x) ? x : NULL;
}

static const struct binding_record *binding_as_partition(const struct queue_record *stream)
{
    LIST_FOR(&((const struct queue_entry *)stream)->to, link) {
        const struct binding_record *b = LIST_ITEM(link, struct binding_record, destination_link);
        if (is_super_stream(b->source) && partition_of(b) >= 0) return b;
    }
    return NULL;
}

static bool is_plain_stream(const struct queue_record *queue)
{
    struct table_value value;
    return queue && queue->is_log && !table_find(queue->arguments, slice_str(KAFKA_TOPIC_ARGUMENT), &value) &&
           !binding_as_partition(queue);
}

bool kafka_topic_find(const struct topology *t, struct slice vhost, struct slice name, struct kafka_topic *topic)
{
    const struct exchange_record *x = find_super_stream(t, vhost, name);
    *topic = (struct kafka_topic){.partitions = 1};
    if (!x) return is_plain_stream(topology_queue(t, vhost, name));
    int32_t count = small_argument(x->base.arguments, KAFKA_PARTITIONS_ARGUMENT, KAFKA_TOPIC_PARTITIONS_MAX);
    topic->is_being_created = count > 0;
    LIST_FOR(&x->from, link) {
        int32_t partition = partition_of(LIST_ITEM(link, struct binding_record, source_link));
        if (partition >= count) count = partition + 1;
        if (!partition) topic->is_being_created = false;
    }
    topic->exchange = &x->base;
    topic->partitions = count > 0 ? (uint32_t)count : 0;
    return count > 0;
}

const struct queue_record *kafka_topic_partition(const struct topology *t, struct slice vhost, struct slice name,
                                                 int32_t partition)
{
    const struct exchange_record *x = find_super_stream(t, vhost, name);
    const struct binding_record *oldest = NULL, *b;
    char key[NUMBER_SIZE];
    if (!x || partition < 0) {
        const struct queue_record *queue = topology_queue(t, vhost, name);
        return !partition && is_plain_stream(queue) ? queue : NULL;
    }
    /* A later binding with the same number must not divert the partition's records. */
    snprintf(key, sizeof key, "%d", partition);
    for (b = map_str_get(&x->by_key, slice_str(key)); b; b = b->same_key)
        if (partition_of(b) == partition && (!oldest || b->serial < oldest->serial)) oldest = b;
    if (oldest) return &oldest->to_queue->base;
    /* Only the super streams of other protocols can have other binding keys. */
    if (small_argument(x->base.arguments, KAFKA_PARTITIONS_ARGUMENT, KAFKA_TOPIC_PARTITIONS_MAX) > 0) return NULL;
    unsigned searched = 0;
    LIST_FOR(&x->from, link) {
        if (partition >= SEARCHED_BINDINGS_MAX || searched++ == SEARCHED_BINDINGS_MAX) break;
        b = LIST_ITEM(link, struct binding_record, source_link);
        if (partition_of(b) == partition) return &b->to_queue->base;
    }
    return NULL;
}

bool kafka_topic_of_stream(const struct topology *t, const struct queue_record *stream, struct slice *name,
                           int32_t *partition)
{
    const struct binding_record *b = binding_as_partition(stream);
    *name = b ? b->source->base.name : stream->name;
    *partition = b ? partition_of(b) : 0;
    return kafka_topic_partition(t, stream->vhost, *name, *partition) == stream;
}

struct slice kafka_topic_config(const struct topology *t, const struct queue_record *stream)
{
    struct table_value value;
    const struct registry_item *altered =
        registry_find(t, REGISTRY_PARAMETER, stream->vhost, slice_str(KAFKA_CONFIG_COMPONENT), stream->name);
    if (altered) return altered->value;
    bool is_given = table_find(stream->arguments, slice_str(KAFKA_CONFIG_ARGUMENT), &value) && value.type == 'S';
    return is_given ? value.bytes : (struct slice){0};
}
