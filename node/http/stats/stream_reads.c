#include "node/http/stats/stream_reads.h"

#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/queue/port/read_counts.h"

enum { KEY_SIZE = 32 + TOPOLOGY_NAME_MAX };

static const char *stream_key(char key[KEY_SIZE], uint64_t id)
{
    snprintf(key, KEY_SIZE, "reads of stream %llu", (unsigned long long)id);
    return key;
}

static const char *vhost_key(char key[KEY_SIZE], struct slice name)
{
    snprintf(key, KEY_SIZE, "reads of vhost %.*s", SLICE_ARG(name));
    return key;
}

static void add(json_t *sums, const char *key, const json_t *counts)
{
    if (!json_object_get(sums, key)) json_put(sums, key, json_object());
    json_sum(json_object_get(sums, key), counts);
}

static void count_shard(struct shard *s, void *sums)
{
    static const enum stat_kind kinds[] = {STAT_DELIVER, STAT_DELIVER_NO_ACK, STAT_DELIVER_GET, STAT_ACK};
    struct broker *b = shard_broker(s);
    const struct backend_reads *reads;
    char key[KEY_SIZE];
    uint64_t id;
    for (size_t cursor = 0; (reads = read_counts_next(b, &cursor, &id));) {
        const struct queue_record *stream = topology_queue_by_id(broker_topology(b), id);
        if (!stream) continue;
        struct stats stats = {0};
        stats_of_channel_queue(&stats, &(struct session_queue_counts){.deliver = reads->deliver,
                                                                      .deliver_no_ack = reads->deliver_no_ack,
                                                                      .ack = reads->ack});
        json_t *counts = json_object();
        for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) json_put_stat(counts, kinds[i], &stats);
        add(sums, stream_key(key, id), counts);
        add(sums, vhost_key(key, stream->vhost), counts);
        json_decref(counts);
    }
}

json_t *stream_read_counts_here(struct http *h)
{
    json_t *sums = json_object();
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++)
        shard_call_any(node_shard(h->params.node, i), count_shard, sums);
    return sums;
}

json_t *stream_reads_here(struct http *h, const struct view *v)
{
    json_t *sums = stream_read_counts_here(h), *counts;
    const char *key;
    json_object_foreach(sums, key, counts) sampler_details(h->sampler, key, v, RANGE_MSG_RATES, counts);
    return sums;
}

json_t *stream_reads_everywhere(struct request *r)
{
    json_t *nodes = peers_ask_view(r, "stream reads");
    json_array_append_new(nodes, stream_reads_here(r->http, &r->view));
    return nodes;
}

static void add_to(json_t *o, const char *key, const json_t *nodes)
{
    for (size_t i = 0; i < json_array_size(nodes) && json_object_get(o, "message_stats"); i++) {
        const json_t *counts = json_object_get(json_array_get(nodes, i), key);
        if (!counts) continue;
        json_t *sum = json_copy(json_object_get(o, "message_stats")); /* Idle queues share one object. */
        json_sum(sum, counts);
        json_put(o, "message_stats", sum);
    }
}

void stream_reads_add_to_stream(json_t *queue, uint64_t id, const json_t *nodes)
{
    char key[KEY_SIZE];
    add_to(queue, stream_key(key, id), nodes);
}

void stream_reads_add_to_vhost(json_t *vhost, struct slice name, const json_t *nodes)
{
    char key[KEY_SIZE];
    add_to(vhost, vhost_key(key, name), nodes);
}
