#include "node/http/stats/legacy_stats.h"

#include "base/split.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/budget.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/exchange_stats.h"
#include "node/http/stats/stream_reads.h"
#include "router/members.h"

bool legacy_stats_apply(struct http *h)
{
    return cluster_level(h) < LEVEL_OF_VERSION_1_1 && members_count(h) > 1;
}

/* --- asking --- */

static void ask(struct request *r, const char *question, void (*convert)(json_t *reply, struct sink sink),
                struct sink sink)
{
    if (!http_budget_acquire(r)) return;
    json_t *replies = peers_ask_view(r, question);
    for (size_t i = 0; i < json_array_size(replies); i++) convert(json_array_get(replies, i), sink);
    json_decref(replies);
}

static void convert_exchanges(json_t *reply, struct sink sink)
{
    const char *vhost;
    const char *name;
    json_t *names;
    json_t *stats;
    json_object_foreach(reply, vhost, names)
    {
        json_object_foreach(names, name, stats) stat_row_put(sink, slice_str(vhost), slice_str(name), json_incref(stats));
    }
}

static void convert_reads(json_t *reply, struct sink sink)
{
    const char *key;
    json_t *stats;
    json_object_foreach(reply, key, stats)
    {
        struct slice name = slice_str(key);
        if (split_prefix(&name, "reads of " READS_OF_STREAM " "))
            stat_row_put(sink, slice_str(READS_OF_STREAM), name, json_incref(stats));
        else if (split_prefix(&name, "reads of " READS_OF_VHOST " "))
            stat_row_put(sink, slice_str(READS_OF_VHOST), name, json_incref(stats));
    }
}

static void convert_readers(json_t *reply, struct sink sink)
{
    const char *node = json_string_value(json_object_get(reply, "node"));
    json_t *streams = node ? json_object_get(reply, "queues") : NULL;
    const char *id;
    json_t *use;
    json_object_foreach(streams, id, use)
    {
        stream_readers_put(sink, id, node, (uint64_t)json_integer_value(json_array_get(use, 0)),
                           (uint64_t)json_integer_value(json_array_get(use, 1)));
    }
}

void legacy_stats_ask_exchanges(struct request *r, struct sink sink)
{
    ask(r, "exchanges", convert_exchanges, sink);
}

void legacy_stats_ask_streams(struct request *r, struct sink sink)
{
    ask(r, "stream reads", convert_reads, sink);
    ask(r, "log readers", convert_readers, sink);
}

/* --- replying --- */

static json_t *member_of(json_t *object, const json_t *name)
{
    if (!json_object_get(object, json_string_value(name))) json_put(object, json_string_value(name), json_object());
    return json_object_get(object, json_string_value(name));
}

static void nest_rows(void *reply, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++) {
        const json_t *row = json_array_get(batch, i);
        json_object_update(member_of(member_of(reply, json_array_get(row, 0)), json_array_get(row, 1)),
                           json_array_get(row, 2));
    }
    json_decref(batch);
}

/* Returns all rows as objects within objects. */
static json_t *nest(stat_source *here, struct http *h, const struct view *v)
{
    json_t *nested = json_object();
    here(&(struct stat_query){.http = h, .view = v}, (struct sink){nest_rows, nested});
    return nested;
}

json_t *legacy_stats_exchanges(struct http *h, const struct view *v)
{
    return nest(exchange_stats_here, h, v);
}

static void put_reads(json_t *reply, const json_t *nested, const char *kind)
{
    json_t *names = json_object_get(nested, kind);
    const char *name;
    json_t *stats;
    json_object_foreach(names, name, stats)
    {
        json_t *key = json_sprintf("reads of %s %s", kind, name);
        json_object_set(reply, json_string_value(key), stats);
        json_decref(key);
    }
}

json_t *legacy_stats_stream_reads(struct http *h, const struct view *v)
{
    json_t *nested = nest(stream_reads_here, h, v);
    json_t *reply = json_object();
    put_reads(reply, nested, READS_OF_STREAM);
    put_reads(reply, nested, READS_OF_VHOST);
    json_decref(nested);
    return reply;
}

json_t *legacy_stats_stream_readers(struct http *h)
{
    const char *node = node_settings(h->params.node)->name;
    json_t *nested = nest(stream_reads_here, h, &(struct view){0});
    json_t *rows = json_object_get(nested, READERS_OF_STREAM);
    json_t *streams = json_object();
    const char *id;
    json_t *stats;
    json_object_foreach(rows, id, stats)
    {
        json_put(streams, id,
                 json_pack("[O, O]", json_object_get(json_object_get(stats, "readers"), node),
                           json_object_get(json_object_get(stats, "next"), node)));
    }
    json_decref(nested);
    return json_pack("{s:s, s:o}", "node", node, "queues", streams);
}
