/* Figures of exchanges, and of exchanges with the queues that got messages from them: what clients of this node did,
 * since it started. Counted by connections, so they are added up once for each scrape. */
#include "node/http/metrics/metrics.h"
#include "node/http/state/shards.h"
#include "node/http/stats/tallies.h"
#include "node/http/stats/totals.h"

struct exchange_figure {
    struct figure figure;
    size_t place; /* in struct session_exchange_counts + 1; 0: by queue */
    size_t sum;   /* in struct session_stats */
};
#define PLACES(field, all)                                                  \
    offsetof(struct session_exchange_counts, field) / sizeof(uint64_t) + 1, \
        offsetof(struct session_stats, all) / sizeof(uint64_t)

static const struct exchange_figure figures[] = {
    {{"exchange_metrics", "exchange_messages_published_total", "counter",
      "Total number of messages published into an exchange"},
     PLACES(in, publish)},
    {{"exchange_metrics", "exchange_messages_confirmed_total", "counter",
      "Total number of messages published into an exchange and confirmed"},
     PLACES(confirmed, confirm)},
    {{"exchange_metrics", "exchange_messages_unroutable_returned_total", "counter",
      "Total number of messages published as mandatory into an exchange and returned to the publisher as unroutable"},
     PLACES(returned, return_unroutable)},
    {{"exchange_metrics", "exchange_messages_unroutable_dropped_total", "counter",
      "Total number of messages published as non-mandatory into an exchange and dropped as unroutable"},
     PLACES(dropped, drop_unroutable)},
    {{"queue_exchange_metrics", "queue_exchange_messages_published_total", "counter",
      "Total number of messages published into a queue through an exchange"},
     0,
     offsetof(struct session_stats, routed) / sizeof(uint64_t)},
};
enum { FIGURES = sizeof figures / sizeof figures[0] };

/* The detail of a tally is its labels: those of an exchange, or of an exchange and a queue. */
struct gathering {
    struct tallies tallies;
    const struct exchange_figure *figure;
    const struct scrape *scrape;
    struct buf labels;
};

static void count(struct gathering *t, uint64_t value)
{
    tallies_add(&t->tallies, "", buf_slice(&t->labels), &(struct stats){.values[STAT_PUBLISH] = value});
}

static void begin_labels(struct gathering *t, const char *name, struct slice value)
{
    buf_clear(&t->labels);
    buf_put_u8(&t->labels, '{');
    label_put(&t->labels, name, value);
    buf_put_u8(&t->labels, ',');
}

static void add_pairs(struct gathering *t, const struct topology *topology, struct slice vhost,
                      const struct session_exchange_info *info)
{
    for (size_t i = 0; i < info->routed_count; i++) {
        const struct queue_record *q = topology_queue_by_id(topology, info->routed[i].queue);
        if (!q || !scrape_has_queue(t->scrape, q->vhost, q->name)) continue;
        begin_labels(t, "queue_vhost", q->vhost);
        label_put(&t->labels, "queue", q->name);
        buf_put_u8(&t->labels, ',');
        label_put(&t->labels, "exchange_vhost", vhost);
        buf_put_u8(&t->labels, ',');
        label_put(&t->labels, "exchange", info->name);
        buf_put_u8(&t->labels, '}');
        count(t, info->routed[i].count);
    }
}

static void add(struct gathering *t, const struct topology *topology, struct slice vhost,
                const struct session_exchange_info *info)
{
    if (!scrape_has_vhost(t->scrape, vhost)) return;
    if (!t->figure->place) {
        add_pairs(t, topology, vhost, info);
        return;
    }
    begin_labels(t, "vhost", vhost);
    label_put(&t->labels, "exchange", info->name);
    buf_put_u8(&t->labels, '}');
    count(t, ((const uint64_t *)&info->counts)[t->figure->place - 1]);
}

static void look_at_open(struct shard *s, const struct shard_connection_info *c, void *arg)
{
    struct gathering *t = arg;
    struct session_exchange_info info;
    for (uint64_t at = 0; session_next_exchange(c->handle, &at, &info);)
        add(t, broker_topology(shard_broker(s)), c->session.vhost, &info);
}

static void look_at_closed(struct shard *s, void *arg)
{
    struct gathering *t = arg;
    struct slice vhost;
    struct session_exchange_info info;
    for (size_t at = 0; shard_next_closed_exchange(s, &at, &vhost, &info);)
        add(t, broker_topology(shard_broker(s)), vhost, &info);
}

static void gather(void *arg)
{
    struct gathering *t = arg;
    each_connection(t->scrape->http, HTTP_SLICE / 4, look_at_open, look_at_closed, t);
}

static void put_all(struct scrape *s, struct exposition *e, const struct exchange_figure *f)
{
    struct gathering t = {{&s->request, STAT_PUBLISH, 1}, f, s};
    struct tally one;
    tallies_gather(&t.tallies, gather, &t);
    for (size_t at = 0; tallies_next(&t.tallies, &at, &one);)
        expose_count(e, f->figure.name, one.detail, one.stats.values[STAT_PUBLISH]);
    tallies_close(&t.tallies);
    buf_close(&t.labels);
}

bool scrape_exchanges(struct scrape *s, struct exposition *e)
{
    if (!scrape_figure(s, e, figures, sizeof figures[0], FIGURES)) return false;
    const struct exchange_figure *f = &figures[s->at.figure];
    if (s->kind == SCRAPE_SUMS)
        expose_count(e, f->figure.name, (struct slice){0}, ((const uint64_t *)&s->totals.stats)[f->sum]);
    else put_all(s, e, f);
    s->at = (struct scrape_at){.figure = s->at.figure + 1};
    return true;
}
