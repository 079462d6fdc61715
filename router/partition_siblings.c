#include "router/partition_siblings.h"

#include <stdio.h>

#include "base/field_table.h"
#include "base/split.h"
#include "router/kafka_topic.h"

enum { NUMBER_DIGITS_MAX = 6, NAME_SIZE = 256 + NUMBER_DIGITS_MAX };

/* Returns the super stream's name with the dash that follows it, or an empty slice. A restore creates a topic's streams
 * before its exchange. */
static struct slice find_prefix(const struct topology *t, const struct queue_record *stream)
{
    struct table_value value;
    bool has_topic = table_find(stream->arguments, slice_str(KAFKA_TOPIC_ARGUMENT), &value);
    for (size_t size = stream->name.size; size > 1; size--) {
        if (stream->name.data[size - 1] != '-') continue;
        const struct exchange *x = topology_exchange(t, stream->vhost, slice_of(stream->name.data, size - 1));
        if (has_topic || (x && table_find(x->arguments, slice_str(SUPER_STREAM_ARGUMENT), &value)))
            return slice_of(stream->name.data, size);
    }
    return (struct slice){0};
}

/* Returns -1 if the rest of the name is not a number. */
static int number_after(struct slice name, size_t at)
{
    if (name.size - at > NUMBER_DIGITS_MAX) return -1;
    return (int)split_number(slice_of(name.data + at, name.size - at), INT32_MAX);
}

static void add(struct partition_siblings *siblings, const struct queue_record *q)
{
    if (q && q->is_log && siblings->count < 2 * PARTITION_NEIGHBOURS) siblings->groups[siblings->count++] = q->group;
}

static void add_neighbours(const struct topology *t, struct slice vhost, struct slice prefix, int number,
                           struct partition_siblings *siblings)
{
    char name[NAME_SIZE];
    for (int n = number > PARTITION_NEIGHBOURS ? number - PARTITION_NEIGHBOURS : 0; n <= number + PARTITION_NEIGHBOURS;
         n++) {
        snprintf(name, sizeof name, "%.*s%d", (int)prefix.size, (const char *)prefix.data, n);
        add(siblings, topology_queue(t, vhost, slice_str(name)));
    }
}

static void add_latest(const struct topology *t, struct slice vhost, struct slice prefix,
                       struct partition_siblings *siblings)
{
    uint64_t last = topology_last_queue_id(t);
    for (uint64_t id = last; id && last - id < PARTITION_NEIGHBOURS; id--) {
        const struct queue_record *q = topology_queue_by_id(t, id);
        if (q && q->name.size > prefix.size && slice_equal(slice_of(q->name.data, prefix.size), prefix) &&
            slice_equal(q->vhost, vhost))
            add(siblings, q);
    }
}

void partition_siblings_find(const struct topology *t, const struct queue_record *stream,
                             struct partition_siblings *siblings)
{
    struct slice prefix = find_prefix(t, stream);
    siblings->count = 0;
    if (!prefix.size) return;
    int number = number_after(stream->name, prefix.size);
    if (number >= 0) add_neighbours(t, stream->vhost, prefix, number, siblings);
    else add_latest(t, stream->vhost, prefix, siblings);
}
