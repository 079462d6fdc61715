/* The ages of messages in the queues and streams that this node leads. An unknown age has no line. The node's own value is
 * the highest of those that are known. */
#include "base/split.h"
#include "base/u64.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/leader.h"
#include "node/queue/leader/replay.h"
#include "router/parking.h"

enum age_figure { READY_AGE, UNACKED_AGE, STORED_LAG, WAITED, FIRST_DELIVERIES, FIGURES };
enum { MS_PER_SECOND = 1000 };

static const struct figure figures[FIGURES] = {
    {"queue_ages", "queue_oldest_ready_age_seconds", "gauge", "The age of the oldest ready message"},
    {"queue_ages", "queue_oldest_unacked_age_seconds", "gauge", "The age of the oldest unacknowledged message"},
    {"queue_ages", "stream_stored_offset_max_lag_seconds", "gauge", "The age of the oldest message after any stored offset"},
    {"queue_ages", "queue_delivery_wait_seconds_total", "counter", "The time that messages have waited for their first delivery"},
    {"queue_ages", "queue_first_deliveries_total", "counter", "The deliveries that this time is the sum of"},
};

/* One slice of a Raft group's queues. Values are in thousandths. */
struct walk {
    struct scrape *scrape;
    struct exposition *out;
    uint64_t totals[FIGURES];
    size_t work;     /* queues and stored offsets in this slice */
    uint64_t offset; /* the lowest that a stream's consumers would continue with */
    bool has_more;
};

static void note_offset(void *arg, struct slice name, uint64_t offset)
{
    struct walk *w = arg;
    w->work++;
    if (!split_begins(name, NAMES_OF_REPLAYS)) w->offset = u64_min(w->offset, offset + 1);
}

static void measure(struct walk *w, const struct host *h, const struct queue_stat *stat, bool is_log, uint64_t values[FIGURES])
{
    const struct queue_machine *m = host_queues(h);
    struct queue_ages ages = queue_machine_ages(m, stat->id, host_machine_ms(h));
    w->offset = UINT64_MAX;
    if (is_log) queue_machine_log_names(m, stat->id, true, note_offset, w);
    values[STORED_LAG] = w->offset == UINT64_MAX ? AGE_UNKNOWN : queue_machine_lag_ms(m, stat->id, w->offset, host_machine_ms(h));
    values[READY_AGE] = is_log ? AGE_UNKNOWN : ages.ready_ms;
    values[UNACKED_AGE] = is_log ? AGE_UNKNOWN : ages.unacked_ms;
    values[WAITED] = is_log ? AGE_UNKNOWN : stat->counts.waited_ms;
    values[FIRST_DELIVERIES] = is_log ? AGE_UNKNOWN : stat->counts.first_deliveries * MS_PER_SECOND;
}

/* Parked messages and those of absent MQTT clients are expected to grow old, and would hide all others. */
static void add_to_totals(struct walk *w, const struct queue_record *q, const uint64_t values[FIGURES])
{
    if (split_begins(q->name, PARKING_QUEUE_PREFIX) || split_begins(q->name, TOPOLOGY_MQTT_QUEUE_PREFIX)) return;
    for (unsigned i = 0; i < WAITED; i++)
        if (values[i] != AGE_UNKNOWN) w->totals[i] = u64_max(w->totals[i], values[i]);
}

static void put_line(struct exposition *e, const char *name, struct slice vhost, struct slice queue, double value)
{
    struct buf labels = {0};
    buf_put_u8(&labels, '{');
    label_put(&labels, "vhost", vhost);
    buf_put_u8(&labels, ',');
    label_put(&labels, "queue", queue);
    buf_put_u8(&labels, '}');
    expose_value(e, name, buf_slice(&labels), value);
    buf_close(&labels);
}

static void look(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct scrape_at *at = &w->scrape->at;
    const struct host *h = host_of_led_group(shard_broker(s), at->group);
    struct queue_stat stat;
    uint64_t values[FIGURES];
    w->has_more = false;
    for (w->work = 0; h && w->work < HTTP_SLICE && (w->has_more = queue_machine_next(host_queues(h), &at->cursor, &stat)); w->work++) {
        const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), stat.id);
        if (!q || !scrape_has_queue(w->scrape, q->vhost, q->name)) continue;
        measure(w, h, &stat, q->is_log, values);
        if (w->scrape->kind == SCRAPE_SUMS) add_to_totals(w, q, values);
        else if (values[at->figure] != AGE_UNKNOWN)
            put_line(w->out, figures[at->figure].name, q->vhost, q->name, (double)values[at->figure] / MS_PER_SECOND);
    }
}

/* Returns false after the last slice. */
static bool visit_slice(struct walk *w)
{
    struct scrape *s = w->scrape;
    const struct node_settings *settings = node_settings(s->http->params.node);
    if (!s->at.group) s->at.group = 1;
    shard_call_any(node_shard(s->http->params.node, (uint16_t)(s->at.group % settings->shard_count)), look, w);
    if (w->has_more) return true;
    s->at.cursor = 0;
    return ++s->at.group < settings->placement.group_count;
}

bool scrape_ages(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"};
    const struct queue_machine_figures *node = &s->totals.machines;
    struct walk w = {s, &own, {[WAITED] = node->waited_ms, [FIRST_DELIVERIES] = node->first_deliveries * MS_PER_SECOND}};
    while (s->kind == SCRAPE_SUMS && visit_slice(&w)) {
    }
    while (scrape_figure(s, &own, figures, sizeof *figures, FIGURES)) {
        if (s->kind == SCRAPE_SUMS)
            expose_value(&own, figures[s->at.figure].name, (struct slice){0}, (double)w.totals[s->at.figure] / MS_PER_SECOND);
        else if (visit_slice(&w)) return true;
        s->at = (struct scrape_at){.figure = s->at.figure + 1};
    }
    return false;
}
