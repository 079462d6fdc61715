#include "node/http/state/read_barrier.h"

#include <time.h>

#include "base/mem.h"
#include "node/http/request/interruption.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/queue/port/alarms.h"

enum { ASK_TIMEOUT_MS = 1000, TIMEOUT_MS = 2000, POLL_MAX_MS = 32 };

struct barrier {
    uint32_t group_count;
    uint64_t *commit_indexes; /* for each group, the highest that another node has reported */
    bool behind;
};

static void note_commit_indexes(struct barrier *b, const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        uint64_t group = (uint64_t)json_integer_value(json_object_get(row, "group"));
        uint64_t index = (uint64_t)json_integer_value(json_object_get(row, "Commit Index"));
        if (group < b->group_count && index > b->commit_indexes[group]) b->commit_indexes[group] = index;
    }
}

static void check_shard(struct shard *s, void *arg)
{
    struct barrier *b = arg;
    for (uint32_t id = shard_id(s); id < b->group_count && !b->behind; id += shard_settings(s)->shard_count) {
        const struct group *group = broker_group(shard_broker(s), id);
        struct group_status status;
        if (!group || alarms_replica_may_lag(shard_broker(s), id)) continue;
        group_status(group, &status);
        b->behind = !status.dropped && status.applied_index < b->commit_indexes[id];
    }
}

static bool is_behind(struct http *h, struct barrier *b)
{
    b->behind = false;
    each_shard(h, check_shard, b);
    return b->behind;
}

void read_barrier_wait(struct http *h)
{
    uint64_t until_ms = node_uptime_ms(h->params.node) + TIMEOUT_MS;
    struct barrier b = {.group_count = node_settings(h->params.node)->placement.group_count};
    b.commit_indexes = mem_zalloc(b.group_count * sizeof *b.commit_indexes);

    /* Every node is asked, because a replica that is behind may not know its leader. */
    json_t *replies = peers_ask_within(h->peers, "replicas", ASK_TIMEOUT_MS);
    for (size_t i = 0; i < json_array_size(replies); i++) note_commit_indexes(&b, json_array_get(replies, i));
    json_decref(replies);

    unsigned poll_ms = 1;
    while (is_behind(h, &b) && node_uptime_ms(h->params.node) < until_ms && http_pause(h, poll_ms))
        if (poll_ms < POLL_MAX_MS) poll_ms *= 2;
    mem_free(b.commit_indexes);
}
