/* The Kafka consumer groups that this node leads, so that a sum over all nodes counts each group once. */
#include "node/formats/json/json_amqp.h"
#include "node/http/api/kafka_survey.h"
#include "node/http/metrics/metrics.h"

enum kafka_figure { MEMBERS, GENERATION, TOPIC_LAG, PARTITION_LAG, PARTITION_OFFSET, FIGURES };

static const struct figure figures[FIGURES] = {
    {"kafka_group_metrics", "kafka_group_members", "gauge", "Members of a consumer group"},
    {"kafka_group_metrics", "kafka_group_generation", "gauge", "A number that rises with every rebalance"},
    {"kafka_group_metrics", "kafka_group_lag", "gauge", "Records of a topic after the group's committed offsets"},
    {"kafka_partition_metrics", "kafka_group_partition_lag", "gauge",
     "Records of a partition after the group's committed offset (per object only)"},
    {"kafka_partition_metrics", "kafka_group_partition_offset", "gauge",
     "The group's committed offset in a partition (per object only)"},
};

/* `topic` and `partition` may be NULL. An unknown value has no line. */
static void put_line(struct exposition *e, enum kafka_figure figure, const json_t *group, const char *topic,
                     const json_t *partition, const json_t *value)
{
    struct buf labels = {0};
    if (!json_is_integer(value)) return;
    buf_put_u8(&labels, '{');
    label_put(&labels, "vhost", slice_json(json_object_get(group, "vhost")));
    buf_put_u8(&labels, ',');
    label_put(&labels, "consumer_group", slice_json(json_object_get(group, "name")));
    if (topic) buf_put_u8(&labels, ',');
    if (topic) label_put(&labels, "topic", slice_str(topic));
    if (partition) buf_printf(&labels, ",partition=\"%lld\"", json_integer_value(partition));
    buf_put_u8(&labels, '}');
    expose_count(e, figures[figure].name, buf_slice(&labels), (uint64_t)json_integer_value(value));
    buf_close(&labels);
}

static void put_group(struct exposition *e, enum kafka_figure figure, const json_t *group)
{
    static const char *const keys[FIGURES] = {"member_count", "generation", "topics", "lag", "offset"};
    json_t *value = json_object_get(group, keys[figure]), *offsets = json_object_get(group, "offsets");
    if (figure < TOPIC_LAG) put_line(e, figure, group, NULL, NULL, value);
    for (void *at = json_object_iter(value); figure == TOPIC_LAG && at; at = json_object_iter_next(value, at))
        put_line(e, figure, group, json_object_iter_key(at), NULL, json_object_iter_value(at));
    for (size_t i = 0; figure > TOPIC_LAG && i < json_array_size(offsets); i++) {
        const json_t *row = json_array_get(offsets, i);
        put_line(e, figure, group, json_string_value(json_object_get(row, "topic")), json_object_get(row, "partition"),
                 json_object_get(row, keys[figure]));
    }
}

static json_t *led_groups(struct http *h, bool has_partitions)
{
    json_t *task = json_pack("{s:b}", "details", has_partitions);
    json_t *replies = kafka_survey_here(h, task), *groups = json_array();
    for (size_t i = 0; i < json_array_size(replies); i++)
        json_array_extend(groups, json_object_get(json_array_get(replies, i), "items"));
    kafka_survey_complete(h, groups);
    json_decref(replies);
    json_decref(task);
    return groups;
}

bool scrape_kafka(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"};
    bool has_partitions = s->kind != SCRAPE_SUMS && scrape_has(s, figures[PARTITION_LAG].families);
    if (!has_partitions && !scrape_has(s, figures[MEMBERS].families)) return false;
    json_t *groups = led_groups(s->http, has_partitions);
    size_t count = has_partitions ? FIGURES : PARTITION_LAG;
    while (scrape_figure(s, &own, figures, sizeof *figures, count)) {
        for (size_t i = 0; i < json_array_size(groups); i++) {
            const json_t *group = json_array_get(groups, i);
            if (scrape_has_vhost(s, slice_json(json_object_get(group, "vhost"))))
                put_group(&own, (enum kafka_figure)s->at.figure, group);
        }
        s->at = (struct scrape_at){.figure = s->at.figure + 1};
    }
    json_decref(groups);
    return false;
}
