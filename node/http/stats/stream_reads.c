#include "node/http/stats/stream_reads.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/log_readers.h"
#include "node/http/state/shards.h"
#include "node/queue/port/read_counts.h"

enum { KEY_SIZE = 32 + TOPOLOGY_NAME_MAX, ID_SIZE = 24 };

struct gathering {
    const struct stat_query *query;
    struct map_u64 ids; /* the set that the scope names */
    struct tallies tallies;
    struct buf names;
};

static void gathering_open(struct gathering *g, const struct stat_query *query)
{
    *g = (struct gathering){query, .tallies = {query->request, STAT_DELIVER, STAT_DELIVER_GET + 1 - STAT_DELIVER}};
    char *text = mem_slice_dup(query->scope.name);
    uint64_t id;
    for (char *at = text; (id = strtoull(at, &at, 10));) map_u64_set(&g->ids, id, g);
    mem_free(text);
}

static bool wants_kind(const struct stat_query *query, const char *kind)
{
    return stat_scope_selects(query->scope.kind, slice_str(kind));
}

static bool wants_stream(const struct gathering *g, uint64_t id)
{
    return wants_kind(g->query, READS_OF_STREAM) && (!g->query->scope.name.data || map_u64_get(&g->ids, id));
}

/* --- counters --- */

static void add(struct gathering *g, const char *kind, struct slice name, const struct stats *stats)
{
    char key[KEY_SIZE];
    snprintf(key, sizeof key, "reads of %s %.*s", kind, SLICE_ARG(name));
    buf_clear(&g->names);
    buf_put_counted(&g->names, slice_str(kind));
    buf_put_counted(&g->names, name);
    tallies_add(&g->tallies, key, buf_slice(&g->names), stats);
}

static void count_shard(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct broker *b = shard_broker(s);
    const struct backend_reads *reads;
    uint64_t id;
    for (size_t cursor = 0; (reads = read_counts_next(b, &cursor, &id));) {
        if (!wants_kind(g->query, READS_OF_VHOST) && !wants_stream(g, id)) continue;
        const struct queue_record *stream = topology_queue_by_id(broker_topology(b), id);
        if (!stream) continue;
        struct stats stats = {0};
        stats_of_channel_queue(&stats, &(struct session_queue_counts){.deliver = reads->deliver,
                                                                      .deliver_no_ack = reads->deliver_no_ack,
                                                                      .ack = reads->ack});
        if (wants_kind(g->query, READS_OF_VHOST) && stat_scope_selects(g->query->scope.vhost, stream->vhost))
            add(g, READS_OF_VHOST, stream->vhost, &stats);
        if (!wants_stream(g, id)) continue;
        char text[ID_SIZE];
        snprintf(text, sizeof text, "%" PRIu64, id);
        add(g, READS_OF_STREAM, slice_str(text), &stats);
    }
}

static void gather(void *arg)
{
    struct gathering *g = arg;
    each_shard(g->query->http, count_shard, g);
}

struct tallies stream_read_counts_here(const struct stat_query *query)
{
    struct gathering g;
    gathering_open(&g, query);
    tallies_gather(&g.tallies, gather, &g);
    map_u64_close(&g.ids);
    buf_close(&g.names);
    return g.tallies;
}

/* --- rows --- */

static void stream_readers_put(struct sink sink, const char *id, const char *node, uint64_t readers, uint64_t next)
{
    json_t *stats = json_pack("{s:{s:o}, s:{s:o}}", "readers", node, json_number(readers), "next", node, json_number(next));
    stat_row_put(sink, slice_str(READERS_OF_STREAM), slice_str(id), stats);
}

static void put_readers(const struct stat_query *query, struct sink sink)
{
    struct gathering g;
    struct log_uses uses;
    gathering_open(&g, query);
    log_uses_open(&uses, query->http, query->scope.name.data ? &g.ids : NULL);
    for (size_t i = 0; i < uses.count; i++) {
        const struct log_use *use = &uses.items[i];
        char id[ID_SIZE];
        snprintf(id, sizeof id, "%" PRIu64, use->queue);
        stream_readers_put(sink, id, node_settings(query->http->params.node)->name, use->readers, use->next);
    }
    log_uses_close(&uses);
    map_u64_close(&g.ids);
}

void stream_reads_here(const struct stat_query *query, struct sink sink)
{
    static const enum stat_kind kinds[] = {STAT_DELIVER, STAT_DELIVER_NO_ACK, STAT_DELIVER_GET, STAT_ACK};
    struct tallies tallies = stream_read_counts_here(query);
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        struct reader names = reader_of(tally.detail);
        struct slice kind = reader_counted(&names);
        json_t *stats = json_object();
        for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) json_put_stat(stats, kinds[i], &tally.stats);
        sampler_details(query->http->sampler, tally.key, query->view, RANGE_MSG_RATES, stats);
        stat_row_put(sink, kind, reader_counted(&names), stats);
    }
    tallies_close(&tallies);
    if (wants_kind(query, READS_OF_STREAM)) put_readers(query, sink);
}

struct stat_table *stream_reads_everywhere(struct request *r, struct stat_scope scope)
{
    struct stat_table *table = stat_table_create(r);
    stat_rows_each(r, stream_reads_here, STREAM_READS_QUESTION, scope, stat_table_sink(table));
    return table;
}

void stream_reads_add(struct stat_table *table, const char *kind, struct slice name, json_t *object)
{
    json_t *own = json_object_get(object, "message_stats");
    json_t *reads = own ? stat_table_get(table, slice_str(kind), name) : NULL;
    if (!reads) return;
    json_t *sum = json_copy(own); /* Idle queues share one object. */
    json_sum(sum, reads);
    json_put(object, "message_stats", sum);
    json_decref(reads);
}
