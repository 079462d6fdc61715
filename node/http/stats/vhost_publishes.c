#include "node/http/stats/vhost_publishes.h"

#include <stdio.h>

#include "node/http/stats/client_walk.h"
#include "node/runtime/shard/closed_vhosts.h"

enum { KEY_SIZE = 32 + TOPOLOGY_NAME_MAX };

struct gathering {
    const struct stat_query *query;
    struct tallies tallies;
};

static void add(void *arg, struct slice vhost, const struct session_stats *counts)
{
    struct gathering *g = arg;
    char key[KEY_SIZE];
    struct stats stats = {0};
    if (!counts->publish) return;
    stats_of_session(&stats, counts);
    snprintf(key, sizeof key, "publishes of vhost %.*s", SLICE_ARG(vhost));
    tallies_add(&g->tallies, key, vhost, &stats);
}

static void add_open(struct shard *s, const struct shard_connection_info *c, void *arg)
{
    (void)s;
    add(arg, c->session.vhost, &c->session.stats);
}

static void add_closed(struct shard *s, void *arg)
{
    const struct gathering *g = arg;
    closed_vhosts_visit(s, g->query->scope.vhost, add, arg);
}

static void gather(void *arg)
{
    const struct gathering *g = arg;
    client_walk_visit(g->query, HTTP_SLICE, add_open, add_closed, arg);
}

struct tallies vhost_publish_counts_here(const struct stat_query *query)
{
    struct gathering g = {query, {query->request, STAT_PUBLISH, STAT_DROP_UNROUTABLE + 1 - STAT_PUBLISH}};
    tallies_gather(&g.tallies, gather, &g);
    return g.tallies;
}

void vhost_publishes_here(const struct stat_query *query, struct sink sink)
{
    struct tallies tallies = vhost_publish_counts_here(query);
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        json_t *stats = json_object();
        for (unsigned kind = STAT_PUBLISH; kind <= STAT_DROP_UNROUTABLE; kind++) json_put_stat(stats, kind, &tally.stats);
        sampler_details(query->http->sampler, tally.key, query->view, RANGE_MSG_RATES, stats);
        stat_row_put(sink, tally.detail, slice_str(""), stats);
    }
    tallies_close(&tallies);
}

struct stat_table *vhost_publishes_everywhere(struct request *r, struct slice vhost)
{
    if (!r->view.stats) return NULL;
    struct stat_table *table = stat_table_create(r);
    stat_rows_each(r, vhost_publishes_here, VHOST_PUBLISHES_QUESTION, (struct stat_scope){.vhost = vhost}, stat_table_sink(table));
    return table;
}

void vhost_publishes_add(struct stat_table *table, struct slice vhost, json_t *message_stats)
{
    json_t *counts = stat_table_get(table, vhost, slice_str(""));
    if (counts) json_sum(message_stats, counts);
    json_decref(counts);
}
