#include "node/http/stats/exchange_stats.h"

#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/stats/client_walk.h"
#include "node/runtime/shard/exchange_lookup.h"
#include "router/vhost_objects.h"

enum { KEY_SIZE = 16 + (2 * TOPOLOGY_NAME_MAX) };

static const char delayed_key[] = "messages_delayed";

static bool is_wanted(const struct stat_query *query, struct slice vhost, struct slice name)
{
    return stat_scope_selects(query->scope.vhost, vhost) && stat_scope_selects(query->scope.name, name);
}

/* --- counters --- */

struct gathering {
    const struct stat_query *query;
    struct tallies tallies;
    struct buf names;
};

static void add(struct gathering *g, struct slice vhost, const struct session_exchange_info *info)
{
    char key[KEY_SIZE];
    if (!is_wanted(g->query, vhost, info->name)) return;
    if (g->tallies.first == STAT_DROP_UNROUTABLE && !info->counts.dropped) return;
    struct stats stats = {.values = {[STAT_PUBLISH_IN] = info->counts.in, [STAT_PUBLISH_OUT] = info->counts.out,
                                     [STAT_DROP_UNROUTABLE] = info->counts.dropped}};
    snprintf(key, sizeof key, "exchange %.*s/%.*s", SLICE_ARG(vhost), SLICE_ARG(info->name));
    buf_clear(&g->names);
    buf_put_counted(&g->names, vhost);
    buf_put_counted(&g->names, info->name);
    tallies_add(&g->tallies, key, buf_slice(&g->names), &stats);
}

static void add_open(struct shard *s, const struct shard_connection_info *c, void *arg)
{
    struct session_exchange_info info;
    (void)s;
    for (uint64_t at = 0; session_next_exchange(c->handle, &at, &info);) add(arg, c->session.vhost, &info);
}

static void add_closed(struct shard *s, void *arg)
{
    const struct gathering *g = arg;
    struct slice vhost = g->query->scope.vhost, name = g->query->scope.name;
    struct session_exchange_info info;
    if (!vhost.data || !name.data)
        for (size_t at = 0; shard_next_closed_exchange(s, &at, &vhost, &info);) add(arg, vhost, &info);
    else if (shard_find_closed_exchange(s, vhost, name, &info))
        add(arg, vhost, &info);
}

static void gather(void *arg)
{
    struct gathering *g = arg;
    client_walk_visit(g->query, HTTP_SLICE, add_open, add_closed, g);
}

static struct tallies tally_kinds(const struct stat_query *query, enum stat_kind first, unsigned width)
{
    struct gathering g = {query, {query->request, first, width}};
    tallies_gather(&g.tallies, gather, &g);
    buf_close(&g.names);
    return g.tallies;
}

struct tallies exchange_counts_here(const struct stat_query *query)
{
    return tally_kinds(query, STAT_PUBLISH_IN, 2);
}

struct tallies exchange_drops_here(const struct stat_query *query)
{
    return tally_kinds(query, STAT_DROP_UNROUTABLE, 1);
}

/* --- delayed messages --- */

struct delayed_walk {
    const struct stat_query *query;
    json_t *rows;
    uint64_t cursor;
    bool has_more;
};

static void add_delayed(struct shard *s, const struct delayed_walk *w, const struct exchange *x)
{
    struct broker *b = shard_broker(s);
    if (!x || !is_wanted(w->query, x->vhost, x->name)) return;
    uint32_t group = topology_home_group(broker_topology(b), x->vhost, x->name);
    const struct queue_machine *queues = broker_queues(b, group);
    if (!queues || broker_leader(b, group) != shard_settings(s)->node) return;
    uint64_t messages = queue_machine_postponed_by(queues, x->vhost, x->name);
    if (!messages && !slice_is(x->type, "x-delayed-message")) return;
    stat_row_put(sink_of_array(w->rows), x->vhost, x->name, json_pack("{s:o}", delayed_key, json_number(messages)));
}

static void find_delayed(struct shard *s, void *arg)
{
    struct delayed_walk *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    struct slice vhost = w->query->scope.vhost, name = w->query->scope.name;
    const struct exchange *x = NULL;
    if (vhost.data && name.data) add_delayed(s, w, topology_exchange(t, vhost, name));
    else
        for (unsigned i = 0; i < HTTP_SLICE && (x = vhost_next_exchange(t, vhost, &w->cursor)); i++) add_delayed(s, w, x);
    w->has_more = x != NULL;
}

static void put_delayed(const struct stat_query *query, struct sink sink)
{
    struct node *node = query->http->params.node;
    for (uint16_t i = 0; i < node_settings(node)->shard_count; i++) {
        for (struct delayed_walk w = {query, .has_more = true}; w.has_more;) {
            w.rows = json_array();
            shard_call_any(node_shard(node, i), find_delayed, &w);
            sink.add(sink.self, w.rows);
        }
    }
}

/* --- rows --- */

void exchange_stats_here(const struct stat_query *query, struct sink sink)
{
    struct tallies tallies = exchange_counts_here(query);
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        struct reader names = reader_of(tally.detail);
        struct slice vhost = reader_counted(&names);
        json_t *stats = json_object();
        json_put_stat(stats, STAT_PUBLISH_IN, &tally.stats);
        json_put_stat(stats, STAT_PUBLISH_OUT, &tally.stats);
        sampler_details(query->http->sampler, tally.key, query->view, RANGE_MSG_RATES, stats);
        stat_row_put(sink, vhost, reader_counted(&names), stats);
    }
    tallies_close(&tallies);
    put_delayed(query, sink);
}

struct stat_table *exchange_stats_everywhere(struct request *r, struct stat_scope scope)
{
    if (!r->view.stats) return NULL;
    struct stat_table *table = stat_table_create(r);
    stat_rows_each(r, exchange_stats_here, EXCHANGE_STATS_QUESTION, scope, stat_table_sink(table));
    return table;
}

void exchange_stats_put(struct stat_table *table, json_t *exchange)
{
    json_t *stats = stat_table_get(table, slice_json(json_object_get(exchange, "vhost")),
                                   slice_json(json_object_get(exchange, "name")));
    json_t *delayed = json_object_get(stats, delayed_key);
    if (delayed) json_object_set(exchange, delayed_key, delayed);
    json_object_del(stats, delayed_key);
    if (json_object_size(stats)) json_object_set(exchange, "message_stats", stats);
    json_decref(stats);
}
