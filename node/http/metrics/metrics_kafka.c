/* The Kafka consumer groups and transactions that this node leads, so that a sum over all nodes counts each once. */
#include "base/u64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/kafka_survey.h"
#include "node/http/metrics/metrics.h"
#include "node/http/request/budget.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/kafka_transactions.h"

enum kafka_figure { MEMBERS, GENERATION, LAG_SECONDS, COMMITTED_SECONDS, TOPIC_LAG, PARTITION_LAG, PARTITION_OFFSET, FIGURES };

static const struct figure figures[FIGURES] = {
    {"kafka_group_metrics", "kafka_group_members", "gauge", "Members of a consumer group"},
    {"kafka_group_metrics", "kafka_group_generation", "gauge", "A number that rises with every rebalance"},
    {"kafka_group_metrics", "kafka_group_lag_seconds", "gauge",
     "The age of the oldest record that the group has yet to commit; an upper bound while a partition has no commit"},
    {"kafka_group_metrics", "kafka_group_committed_lag_seconds", "gauge",
     "The group's lag in seconds, only in partitions with a commit"},
    {"kafka_group_metrics", "kafka_group_lag", "gauge",
     "Records of a topic after the group's committed offsets; an upper bound while a partition has no commit"},
    {"kafka_partition_metrics", "kafka_group_partition_lag", "gauge",
     "Records of a partition after the group's committed offset; an upper bound without one (per object only)"},
    {"kafka_partition_metrics", "kafka_group_partition_offset", "gauge",
     "The group's committed offset in a partition (per object only)"},
};

/* `topic` and `partition` may be NULL. An unknown value has no line. */
static void put_line(struct exposition *e, enum kafka_figure figure, const json_t *group, const char *topic,
                     const json_t *partition, const json_t *value)
{
    struct buf labels = {0};
    if (!json_is_number(value)) return;
    buf_put_u8(&labels, '{');
    label_put(&labels, "vhost", slice_json(json_object_get(group, "vhost")));
    buf_put_u8(&labels, ',');
    label_put(&labels, "consumer_group", slice_json(json_object_get(group, "name")));
    if (topic) buf_put_u8(&labels, ',');
    if (topic) label_put(&labels, "topic", slice_str(topic));
    if (partition) buf_printf(&labels, ",partition=\"%lld\"", json_integer_value(partition));
    buf_put_u8(&labels, '}');
    if (json_is_real(value)) expose_value(e, figures[figure].name, buf_slice(&labels), json_real_value(value));
    else expose_count(e, figures[figure].name, buf_slice(&labels), (uint64_t)json_integer_value(value));
    buf_close(&labels);
}

static void put_group(struct exposition *e, enum kafka_figure figure, const json_t *group)
{
    static const char *const keys[FIGURES] = {"member_count", "generation", "lag_seconds", "committed_lag_seconds",
                                              "topics",       "lag",        "offset"};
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

/* Surveys some Raft groups that are not `done` in the task. Returns their consumer groups, or NULL if none is left. */
static json_t *next_groups(struct http *h, json_t *task)
{
    json_t *replies = kafka_survey_here(h, task), *groups = json_array_size(replies) ? json_array() : NULL;
    for (size_t i = 0; i < json_array_size(replies); i++) {
        const json_t *reply = json_array_get(replies, i);
        size_t group = (size_t)json_integer_value(json_object_get(reply, "group"));
        json_array_set_new(json_object_get(task, "done"), group, json_true());
        json_array_extend(groups, json_object_get(reply, "items"));
    }
    if (groups) kafka_survey_complete(h, groups);
    json_decref(replies);
    return groups;
}

/* The lines of a figure must stand together, so each figure collects its own. */
static void put_lines(struct scrape *s, const char *prefix, struct buf *lines, size_t count)
{
    json_t *done = json_array(), *task = json_pack("{s:b, s:o}", "details", count == FIGURES, "done", done), *groups;
    for (uint32_t i = 0; i < node_settings(s->http->params.node)->placement.group_count; i++)
        json_array_append_new(done, json_false());
    for (bool fits = true; fits && (groups = next_groups(s->http, task)); json_decref(groups)) {
        size_t bytes = 0;
        for (size_t figure = 0; figure < count; bytes += lines[figure++].size) {
            for (size_t i = 0; i < json_array_size(groups) && scrape_has(s, figures[figure].families); i++) {
                const json_t *group = json_array_get(groups, i);
                if (scrape_has_vhost(s, slice_json(json_object_get(group, "vhost"))))
                    put_group(&(struct exposition){&lines[figure], prefix}, (enum kafka_figure)figure, group);
            }
        }
        fits = bytes <= HTTP_SMALL_BYTES_MAX || http_budget_acquire(&s->request);
    }
    json_decref(task);
}

bool scrape_kafka(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"};
    bool has_partitions = s->kind != SCRAPE_SUMS && scrape_has(s, figures[PARTITION_LAG].families);
    if (!has_partitions && !scrape_has(s, figures[MEMBERS].families)) return false;
    struct buf lines[FIGURES] = {0};
    size_t count = has_partitions ? FIGURES : PARTITION_LAG;
    put_lines(s, own.prefix, lines, count);
    while (scrape_figure(s, &own, figures, sizeof *figures, count)) {
        buf_put_slice(own.out, buf_slice(&lines[s->at.figure]));
        buf_close(&lines[s->at.figure]);
        s->at = (struct scrape_at){.figure = s->at.figure + 1};
    }
    return false;
}

/* --- Transactions --- */

enum transaction_figure { OPEN_COUNT, OLDEST_AGE, TRANSACTION_FIGURES };
enum { MS_PER_SECOND = 1000 };

static const struct figure transaction_figures[TRANSACTION_FIGURES] = {
    {"kafka_transaction_metrics", "kafka_transactions_open", "gauge", "Open transactions that this node coordinates"},
    {"kafka_transaction_metrics", "kafka_transaction_oldest_seconds", "gauge",
     "The age of the oldest open transaction in the Raft groups that this node leads"},
};

static void count_transaction(void *arg, struct slice vhost, uint64_t vhost_id,
                              const struct kafka_transaction_summary *summary)
{
    uint64_t *values = arg;
    (void)vhost, (void)vhost_id;
    values[OPEN_COUNT]++;
    values[OLDEST_AGE] = u64_max(values[OLDEST_AGE], summary->age_ms / MS_PER_SECOND);
}

/* A share holds up its readers also while its coordinator has no leader. */
static void count_transactions(struct shard *s, void *arg)
{
    const struct node_settings *settings = shard_settings(s);
    uint64_t *values = arg;
    for (uint32_t group = shard_id(s); group < settings->placement.group_count; group += settings->shard_count) {
        const struct host *h = group ? host_of_led_group(shard_broker(s), group) : NULL;
        if (!h) continue;
        uint64_t now_ms = host_machine_ms(h);
        queue_machine_visit_kafka_transactions(host_queues(h), now_ms, count_transaction, values);
        for (struct kafka_open_share share = {0}; queue_machine_next_kafka_share(host_queues(h), &share);)
            values[OLDEST_AGE] = u64_max(values[OLDEST_AGE], (now_ms - u64_min(now_ms, share.opened_ms)) / MS_PER_SECOND);
    }
}

bool scrape_kafka_transactions(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"};
    uint64_t values[TRANSACTION_FIGURES] = {0};
    if (!scrape_has(s, transaction_figures[OPEN_COUNT].families)) return false;
    each_shard(s->http, count_transactions, values);
    while (scrape_figure(s, &own, transaction_figures, sizeof *transaction_figures, TRANSACTION_FIGURES)) {
        expose_count(&own, transaction_figures[s->at.figure].name, (struct slice){0}, values[s->at.figure]);
        s->at = (struct scrape_at){.figure = s->at.figure + 1};
    }
    return false;
}
