#include "node/http/stats/flows.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/memory_budget.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/rows.h"
#include "node/http/state/ends.h"
#include "node/http/stats/client_walk.h"

enum { KEY_SIZE = 1024, CHANNEL_NAME_SIZE = 160 };
enum { RATE_FACTOR = 3 }; /* With its series in the sampler, a flow takes so many times the size of its tally. */

static bool are_wanted(const struct http *h)
{
    return strcmp(h->params.management->rates_mode, "detailed") == 0;
}

/* --- counters --- */

struct gathering {
    const struct stat_query *query;
    struct tallies tallies;
    struct buf text;
    struct shard *shard; /* that is being visited */
    const struct shard_connection_info *connection;
    uint16_t channel;
};

static bool is_wanted(const struct gathering *g, struct stat_scope end)
{
    const struct stat_scope *s = &g->query->scope;
    return stat_scope_selects(s->kind, end.kind) && stat_scope_selects(s->vhost, end.vhost) &&
           stat_scope_selects(s->name, end.name);
}

static void put_end(const struct gathering *g, json_t *row, struct stat_scope end)
{
    json_t *value = slice_is(end.kind, FLOW_CHANNEL)
                        ? channel_details(g->shard, g->connection, g->channel)
                        : json_pack("{s:o, s:o}", "name", json_slice(end.name), "vhost", json_slice(end.vhost));
    json_object_setn_new(row, (const char *)end.kind.data, end.kind.size, value);
}

/* The detail of a tally is the text of its row without `stats`. */
static void add(struct gathering *g, const char *key, struct stat_scope from, struct stat_scope to,
                const struct stats *stats)
{
    if (g->tallies.lacks_permit || !(is_wanted(g, from) || is_wanted(g, to))) return;
    buf_clear(&g->text);
    if (g->query->view) {
        json_t *row = json_object();
        put_end(g, row, from);
        put_end(g, row, to);
        json_append_text(&g->text, row);
        json_decref(row);
    }
    tallies_add(&g->tallies, key, buf_slice(&g->text), stats);
}

static bool find_queue(const struct gathering *g, uint64_t id, struct stat_scope *end)
{
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(g->shard)), id);
    if (q) *end = (struct stat_scope){slice_str(FLOW_QUEUE), q->vhost, q->name};
    return q != NULL;
}

static void add_routed(struct gathering *g, struct slice vhost, const struct session_exchange_info *x)
{
    char key[KEY_SIZE];
    struct stat_scope queue;
    for (size_t i = 0; i < x->routed_count; i++) {
        if (!find_queue(g, x->routed[i].queue, &queue)) continue;
        struct stats stats = {.values[STAT_PUBLISH] = x->routed[i].count};
        snprintf(key, sizeof key, "flow exchange %.*s/%.*s queue %" PRIu64, SLICE_ARG(vhost), SLICE_ARG(x->name),
                 x->routed[i].queue);
        add(g, key, (struct stat_scope){slice_str(FLOW_EXCHANGE), vhost, x->name}, queue, &stats);
    }
}

static void add_channel(struct gathering *g)
{
    const struct shard_connection_info *c = g->connection;
    struct session_exchange_info x;
    struct session_queue_counts q;
    struct stat_scope queue;
    char key[KEY_SIZE];
    char name[CHANNEL_NAME_SIZE];
    snprintf(name, sizeof name, "%s (%u)", c->session.peer, g->channel);
    struct stat_scope channel = {.kind = slice_str(FLOW_CHANNEL), .name = slice_str(name)};
    for (size_t at = 0; session_next_channel_exchange(c->handle, g->channel, &at, &x);) {
        struct stats stats = {.values = {[STAT_PUBLISH] = x.counts.in,
                                         [STAT_CONFIRM] = x.counts.confirmed,
                                         [STAT_RETURN_UNROUTABLE] = x.counts.returned,
                                         [STAT_DROP_UNROUTABLE] = x.counts.dropped}};
        snprintf(key, sizeof key, "flow channel %s exchange %.*s", name, SLICE_ARG(x.name));
        add(g, key, channel, (struct stat_scope){slice_str(FLOW_EXCHANGE), c->session.vhost, x.name}, &stats);
    }
    for (size_t at = 0; session_next_channel_queue(c->handle, g->channel, &at, &q);) {
        struct stats stats = {0};
        if (!find_queue(g, q.queue, &queue)) continue;
        stats_of_channel_queue(&stats, &q);
        snprintf(key, sizeof key, "flow queue %" PRIu64 " channel %s", q.queue, name);
        add(g, key, queue, channel, &stats);
    }
}

static void add_open(struct shard *s, const struct shard_connection_info *c, void *arg)
{
    struct gathering *g = arg;
    struct session_exchange_info x;
    struct session_channel_info channel;
    g->shard = s;
    g->connection = c;
    for (uint64_t at = 0; session_next_exchange(c->handle, &at, &x);) add_routed(g, c->session.vhost, &x);
    for (uint64_t at = 0; session_next_channel(c->handle, &at, &channel);) {
        g->channel = channel.number;
        add_channel(g);
    }
}

static void add_closed(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct slice vhost;
    struct session_exchange_info x;
    g->shard = s;
    if (slice_is(g->query->scope.kind, FLOW_CHANNEL)) return;
    for (size_t at = 0; shard_next_closed_exchange(s, &at, &vhost, &x);) add_routed(g, vhost, &x);
}

static void gather(void *arg)
{
    struct gathering *g = arg;
    client_walk_visit(g->query, HTTP_SLICE / 8, add_open, add_closed, g);
}

struct tallies flow_counts_here(const struct stat_query *query)
{
    struct gathering g = {query, {query->request, STAT_PUBLISH, STAT_MESSAGE_KINDS}};
    uint64_t watermark = node_settings(query->http->params.node)->memory_limit;
    if (!query->view && !query->request)
        g.tallies.bytes_max = memory_budget_bytes(watermark, MEMORY_CACHES, 1) / CACHE_RATES / RATE_FACTOR;
    if (are_wanted(query->http)) tallies_gather(&g.tallies, gather, &g);
    buf_close(&g.text);
    return g.tallies;
}

static json_t *parse(struct slice text)
{
    return json_loadb((const char *)text.data, text.size, JSON_ALLOW_NUL, NULL);
}

void flows_here(const struct stat_query *query, struct sink sink)
{
    struct tallies tallies = flow_counts_here(query);
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        json_t *row = parse(tally.detail);
        json_t *stats = json_object();
        for (unsigned kind = 0; kind < STAT_MESSAGE_KINDS; kind++)
            if (tally.stats.values[kind]) json_put_stat(stats, kind, &tally.stats);
        sampler_details(query->http->sampler, tally.key, query->view, RANGE_MSG_RATES, stats);
        json_object_set_new(row, "stats", stats);
        sink.add(sink.self, json_pack("[o]", row));
    }
    tallies_close(&tallies);
}

/* --- the flows of one object --- */

/* An exchange and a queue can meet on several nodes, so a table sums the rows by their other end. */
struct object_flows {
    struct stat_scope scope;
    json_t *vhost, *name;  /* of the scope, as rows have them */
    const char *others[2]; /* the other kinds of ends */
    struct nested_list *const *lists;
    struct stat_table *table;
    struct buf text;
};

static bool is_own(const struct object_flows *f, const json_t *row)
{
    const json_t *end = json_object_getn(row, (const char *)f->scope.kind.data, f->scope.kind.size);
    return json_equal(json_object_get(end, "name"), f->name) &&
           (!f->scope.vhost.data || json_equal(json_object_get(end, "vhost"), f->vhost));
}

static void collect(void *self, json_t *batch)
{
    struct object_flows *f = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *row = json_array_get(batch, i);
        const char *other = f->others[json_object_get(row, f->others[0]) ? 0 : 1];
        if (!is_own(f, row) || !json_object_get(row, "stats")) continue;
        buf_clear(&f->text);
        json_append_text(&f->text, json_object_get(row, other));
        stat_row_put(stat_table_sink(f->table), slice_str(other), buf_slice(&f->text),
                     json_incref(json_object_get(row, "stats")));
    }
    json_decref(batch);
}

static void show(void *self, json_t *batch)
{
    const struct object_flows *f = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *row = json_array_get(batch, i);
        const char *other = json_string_value(json_array_get(row, 0));
        struct slice end = slice_json(json_array_get(row, 1));
        nested_list_add(f->lists[strcmp(other, f->others[0]) != 0], end,
                        json_pack("{s:O, s:o?}", "stats", json_array_get(row, 2), other, parse(end)));
    }
    json_decref(batch);
}

void flows_everywhere(struct request *r, struct stat_scope scope, struct nested_list *const lists[2])
{
    if (!are_wanted(r->http)) return;
    struct object_flows f = {scope, json_slice(scope.vhost), json_slice(scope.name), .lists = lists};
    f.others[0] = slice_is(scope.kind, FLOW_CHANNEL) ? FLOW_EXCHANGE : FLOW_CHANNEL;
    f.others[1] = slice_is(scope.kind, FLOW_QUEUE) ? FLOW_EXCHANGE : FLOW_QUEUE;
    f.table = stat_table_create(r);
    stat_rows_each(r, flows_here, FLOWS_QUESTION, scope, (struct sink){collect, &f});
    stat_table_each(f.table, (struct sink){show, &f});
    stat_table_destroy(f.table);
    json_decref(f.vhost);
    json_decref(f.name);
    buf_close(&f.text);
}
