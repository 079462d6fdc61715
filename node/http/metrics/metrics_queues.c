/* Figures of queues that this node leads: so nodes add up to the cluster. */
#include "base/mem.h"
#include "node/formats/message/table.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/http/stats/totals.h"
#include "node/queue/port/kafka_consumers.h"

enum { SLICE = HTTP_SLICE, VALUES_MAX = 2 };

/* Values are sums of fields of struct queue_stat, less one. */
struct queue_figure {
    struct figure figure;
    uint8_t plus[VALUES_MAX + 1], minus; /* places in struct queue_stat; 0: none */
    uint8_t special;
    uint8_t clients; /* the sum is what clients of this node did: place in struct session_stats + 1; 0: it is not */
};
enum {
    SPECIAL_NONE,
    SPECIAL_CAPACITY,
    SPECIAL_TIMESTAMP,
    SPECIAL_ZERO,
    SPECIAL_INFO,
    SPECIAL_LOG, /* of queues with a log */
    /* From here on the value comes from the queue's ledger. */
    SPECIAL_ACCEPTED,
    SPECIAL_REMOVED,
    SPECIAL_DISCARDED
};

#define AT(field) (offsetof(struct queue_stat, field) / sizeof(uint64_t))
#define COUNT(field) AT(counts.field)
#define CLIENTS(field) (offsetof(struct session_stats, field) / sizeof(uint64_t) + 1)

static const struct queue_figure figures[] = {
    {{"queue_coarse_metrics", "queue_messages_ready", "gauge", "Messages ready to be delivered to consumers"},
     {AT(ready)}},
    {{"queue_coarse_metrics", "queue_messages_unacked", "gauge",
      "Messages delivered to consumers but not yet acknowledged"},
     {AT(unacked)}},
    {{"queue_coarse_metrics", "queue_messages", "gauge", "Sum of ready and unacknowledged messages"},
     {AT(ready), AT(unacked)}},
    {{"queue_coarse_metrics", "queue_process_reductions_total", "counter", "Always 0: queues are not Erlang processes"},
     .special = SPECIAL_ZERO},
    {{"queue_coarse_metrics,queue_metrics,queue_consumer_count,queue_delivery_metrics", "queue_info", "gauge",
      "Always 1; the labels give the type of a queue that this node leads"},
     .special = SPECIAL_INFO},
    {{"queue_metrics,queue_consumer_count", "queue_consumers", "gauge", "Consumers on a queue"}, {AT(consumers)}},
    {{"queue_metrics", "queue_consumer_capacity", "gauge", "Consumer capacity"}, .special = SPECIAL_CAPACITY},
    {{"queue_metrics", "queue_consumer_utilisation", "gauge", "Same as consumer capacity"},
     .special = SPECIAL_CAPACITY},
    {{"queue_metrics", "queue_deliveries_paused", "gauge", "Queues whose deliveries an operator has paused"},
     {AT(deliveries_paused)}},
    {{"queue_metrics", "queue_publishes_paused", "gauge", "Queues whose publishes an operator has paused"},
     {AT(publishes_paused)}},
    {{"queue_metrics", "queue_process_memory_bytes", "gauge", "Estimated memory in bytes used by the queue"},
     {AT(held_bytes)}},
    {{"queue_metrics", "queue_messages_ram", "gauge", "Ready and unacknowledged messages stored in memory"},
     {AT(memory)}},
    {{"queue_metrics", "queue_messages_ram_bytes", "gauge",
      "Size of ready and unacknowledged messages stored in memory"},
     {AT(memory_bytes)}},
    {{"queue_metrics", "queue_messages_ready_ram", "gauge", "Ready messages stored in memory"}, {AT(memory_ready)}},
    {{"queue_metrics", "queue_messages_unacked_ram", "gauge", "Unacknowledged messages stored in memory"},
     {AT(memory)},
     AT(memory_ready)},
    {{"queue_metrics", "queue_messages_persistent", "gauge",
      "Persistent messages; Warren stores every message on disk"},
     {AT(ready), AT(unacked)}},
    {{"queue_metrics", "queue_messages_persistent_bytes", "gauge", "Size in bytes of persistent messages"},
     {AT(ready_bytes), AT(unacked_bytes)}},
    {{"queue_metrics", "queue_messages_bytes", "gauge", "Size in bytes of ready and unacknowledged messages"},
     {AT(ready_bytes), AT(unacked_bytes)}},
    {{"queue_metrics", "queue_messages_ready_bytes", "gauge", "Size in bytes of ready messages"}, {AT(ready_bytes)}},
    {{"queue_metrics", "queue_messages_unacked_bytes", "gauge", "Size in bytes of all unacknowledged messages"},
     {AT(unacked_bytes)}},
    {{"queue_metrics", "queue_messages_paged_out", "gauge", "Messages paged out to disk"},
     {AT(ready), AT(unacked), AT(delayed)},
     AT(memory)},
    {{"queue_metrics", "queue_messages_paged_out_bytes", "gauge", "Size in bytes of messages paged out to disk"},
     {AT(ready_bytes), AT(unacked_bytes), AT(delayed_bytes)},
     AT(memory_bytes)},
    {{"queue_metrics", "queue_head_message_timestamp", "gauge", "Timestamp of the first message in the queue, if any"},
     .special = SPECIAL_TIMESTAMP},
    {{"queue_metrics", "queue_disk_reads_total", "counter", "Total number of times queue read messages from disk"},
     {COUNT(read)}},
    {{"queue_metrics", "queue_disk_writes_total", "counter", "Total number of times queue wrote messages to disk"},
     {COUNT(written)}},
    {{"queue_metrics", "stream_segments", "counter", "Total number of stream segment files"},
     {AT(log_runs)},
     .special = SPECIAL_LOG},
    {{"queue_metrics", "stream_messages", "gauge", "Messages retained by streams, and by queues for replay"},
     {AT(log_messages)},
     .special = SPECIAL_LOG},
    {{"queue_metrics", "stream_messages_bytes", "gauge",
      "Size in bytes of the messages retained by streams, and by queues for replay"},
     {AT(log_bytes)},
     .special = SPECIAL_LOG},
    {{"per-object", "queue_messages_published_total", "counter", "Total number of messages published to queues"},
     {COUNT(enqueued)},
     .clients = CLIENTS(routed)},
    {{"queue_delivery_metrics", "queue_get_ack_total", "counter",
      "Total number of messages fetched from a queue with basic.get in manual acknowledgement mode"},
     {COUNT(got)},
     COUNT(got_no_ack),
     .clients = CLIENTS(get)},
    {{"queue_delivery_metrics", "queue_get_total", "counter",
      "Total number of messages fetched from a queue with basic.get in automatic acknowledgement mode"},
     {COUNT(got_no_ack)},
     .clients = CLIENTS(get_no_ack)},
    {{"queue_delivery_metrics", "queue_get_empty_total", "counter",
      "Total number of times basic.get operations fetched no message on a queue"},
     {COUNT(get_empty)},
     .clients = CLIENTS(get_empty)},
    {{"queue_delivery_metrics", "queue_messages_delivered_ack_total", "counter",
      "Total number of messages delivered from a queue to consumers in manual acknowledgement mode"},
     {COUNT(delivered)},
     COUNT(delivered_no_ack),
     .clients = CLIENTS(deliver)},
    {{"queue_delivery_metrics", "queue_messages_delivered_total", "counter",
      "Total number of messages delivered from a queue to consumers in automatic acknowledgement mode"},
     {COUNT(delivered_no_ack)},
     .clients = CLIENTS(deliver_no_ack)},
    {{"queue_delivery_metrics", "queue_messages_redelivered_total", "counter",
      "Total number of messages redelivered from a queue to consumers"},
     {COUNT(redelivered)},
     .clients = CLIENTS(redeliver)},
    {{"queue_delivery_metrics", "queue_messages_acked_total", "counter",
      "Total number of messages acknowledged by consumers on a queue"},
     {COUNT(acked)},
     .clients = CLIENTS(ack)},
};
enum { FIGURES = sizeof figures / sizeof figures[0] };

static const struct queue_figure ledger_figures[] = {
    {{"queue_ledger", "queue_messages_accepted_total", "counter", "Messages that a queue has accepted"},
     .special = SPECIAL_ACCEPTED},
    {{"queue_ledger", "queue_messages_removed_total", "counter", "Messages removed from a queue, for any reason"},
     .special = SPECIAL_REMOVED},
    {{"queue_ledger", "queue_messages_discarded_total", "counter",
      "Messages removed from a queue without being acknowledged or forwarded to another queue, by reason"},
     .special = SPECIAL_DISCARDED},
};
enum { LEDGER_FIGURES = sizeof ledger_figures / sizeof ledger_figures[0] };

static double value_of(const struct queue_figure *f, const struct queue_stat *stat)
{
    const uint64_t *fields = (const uint64_t *)stat;
    uint64_t sum = 0;
    if (f->special == SPECIAL_INFO) return 1;
    if (f->special == SPECIAL_CAPACITY) return (double)stat->capacity_permille / 1000;
    if (f->special == SPECIAL_ACCEPTED) return (double)stat->ledger.accepted;
    if (f->special == SPECIAL_REMOVED) return (double)ledger_counts_removed(&stat->ledger);
    for (unsigned i = 0; i <= VALUES_MAX; i++)
        if (f->plus[i]) sum += fields[f->plus[i]];
    /* Consumers' deliveries are what gets did not take. */
    if (f->plus[0] == COUNT(delivered)) sum -= stat->counts.got;
    return (double)(sum - (f->minus ? fields[f->minus] : 0));
}

/* A slice of the queues of a group, on their way from its shard. */
struct row {
    struct queue_stat stat;
    uint64_t timestamp; /* of the head; 0: unknown */
    bool is_log, is_quorum;
    size_t vhost, name, end;
};
struct queue_rows {
    const struct queue_figure *figure;
    uint32_t group;
    uint64_t cursor;
    bool more;
    unsigned count;
    struct row rows[SLICE];
    struct buf texts;
};

/* A node that has won an election may still be applying older entries, and its counters would seem to fall. */
static bool ledger_is_current(struct broker *b, uint32_t group)
{
    struct group_status status;
    group_status(broker_group(b, group), &status);
    return status.leads && machine_is_accounting(broker_queues(b, group));
}

static void look(struct shard *s, void *arg)
{
    struct queue_rows *r = arg;
    struct broker *b = shard_broker(s);
    struct queue_machine *m = broker_queues(b, r->group);
    r->more = m && broker_leader(b, r->group) == shard_settings(s)->node;
    if (r->more && r->figure->special >= SPECIAL_ACCEPTED) r->more = ledger_is_current(b, r->group);
    for (unsigned i = 0; i < SLICE && r->more; i++) {
        struct row *row = &r->rows[r->count];
        const struct queue_record *q;
        r->more = queue_machine_next(m, &r->cursor, &row->stat);
        if (!r->more || !(q = topology_queue_by_id(broker_topology(b), row->stat.id))) continue;
        row->timestamp = r->figure->special == SPECIAL_TIMESTAMP ? queue_machine_head_timestamp(m, q->id) : 0;
        row->is_log = q->is_log;
        struct slice type = {0};
        if (r->figure->special == SPECIAL_INFO) amqp_table_find_string(q->arguments, "x-queue-type", &type);
        row->is_quorum = slice_is(type, "quorum");
        row->stat.consumers += kafka_consumers_of_stream(b, q->id);
        row->vhost = r->texts.size;
        buf_put_slice(&r->texts, q->vhost);
        row->name = r->texts.size;
        buf_put_slice(&r->texts, q->name);
        row->end = r->texts.size;
        r->count++;
    }
}

/* Writes one line for each reason that has occurred. `labels` holds the queue's labels, without the closing brace. */
static void put_discards(struct exposition *e, const char *name, const struct ledger_counts *ledger, struct buf *labels)
{
    size_t queue_labels_size = labels->size;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) {
        if (!removal_discards(reason) || !ledger->removed[reason]) continue;
        labels->size = queue_labels_size;
        buf_printf(labels, ",reason=\"%s\"}", removal_reason_name(reason));
        expose_count(e, name, buf_slice(labels), ledger->removed[reason]);
    }
}

static void put_row(struct scrape *s, struct exposition *e, const struct queue_rows *r, const struct row *row,
                    struct buf *labels)
{
    const struct queue_figure *f = r->figure;
    struct slice vhost = slice_of(r->texts.data + row->vhost, row->name - row->vhost);
    struct slice name = slice_of(r->texts.data + row->name, row->end - row->name);
    if (!scrape_has_queue(s, vhost, name)) return;
    if (f->special == SPECIAL_TIMESTAMP && !row->timestamp) return;
    if (f->special == SPECIAL_LOG && !row->is_log && !row->stat.log_runs) return;
    buf_clear(labels);
    buf_put_u8(labels, '{');
    label_put(labels, "vhost", vhost);
    buf_put_u8(labels, ',');
    label_put(labels, "queue", name);
    if (f->special == SPECIAL_DISCARDED) {
        put_discards(e, f->figure.name, &row->stat.ledger, labels);
        return;
    }
    if (f->special == SPECIAL_INFO)
        buf_printf(labels, ",queue_type=\"rabbit_%s_queue\",membership=\"leader\"",
                   row->is_log ? "stream" : row->is_quorum ? "quorum" : "classic");
    buf_put_u8(labels, '}');
    expose_value(e, f->figure.name, buf_slice(labels),
                 f->special == SPECIAL_TIMESTAMP ? (double)row->timestamp : value_of(f, &row->stat));
}

/* The next slice of the figure at hand; false: that was the last. */
static bool put_slice(struct scrape *s, struct exposition *e, const struct queue_figure *f)
{
    const struct node_settings *settings = node_settings(s->http->params.node);
    struct buf labels = {0};
    if (!s->at.group) s->at.group = 1;
    if (s->at.group >= settings->placement.group_count) return false;
    struct queue_rows *r = mem_zalloc(sizeof *r);
    r->figure = f;
    r->group = s->at.group;
    r->cursor = s->at.cursor;
    shard_call_any(node_shard(s->http->params.node, (uint16_t)(r->group % settings->shard_count)), look, r);
    for (unsigned i = 0; i < r->count; i++) put_row(s, e, r, &r->rows[i], &labels);
    s->at.cursor = r->more ? r->cursor : 0;
    if (!r->more) s->at.group++;
    buf_close(&r->texts);
    buf_close(&labels);
    mem_free(r);
    return true;
}

static void put_sum(struct scrape *s, struct exposition *e, const struct queue_figure *f)
{
    const uint64_t *clients = (const uint64_t *)&s->totals.stats;
    if (f->special == SPECIAL_TIMESTAMP || f->special == SPECIAL_INFO) return; /* of one queue, or of none */
    if (f->clients) expose_count(e, f->figure.name, (struct slice){0}, clients[f->clients - 1]);
    else expose_value(e, f->figure.name, (struct slice){0}, value_of(f, &s->totals.queue));
}

bool scrape_queues(struct scrape *s, struct exposition *e)
{
    if (!scrape_figure(s, e, figures, sizeof figures[0], FIGURES)) return false;
    const struct queue_figure *f = &figures[s->at.figure];
    bool more = s->kind != SCRAPE_SUMS && put_slice(s, e, f);
    if (s->kind == SCRAPE_SUMS) put_sum(s, e, f);
    if (!more) s->at = (struct scrape_at){.figure = s->at.figure + 1};
    return true;
}

/* These have no sum per node, which would fall when a queue is deleted; metrics_ledger.c has the totals. */
bool scrape_queue_ledgers(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"};
    if (s->kind == SCRAPE_SUMS) return false;
    if (!scrape_figure(s, &own, ledger_figures, sizeof ledger_figures[0], LEDGER_FIGURES)) return false;
    if (!put_slice(s, &own, &ledger_figures[s->at.figure])) s->at = (struct scrape_at){.figure = s->at.figure + 1};
    return true;
}
