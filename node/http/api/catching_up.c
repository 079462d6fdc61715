#include "node/http/api/catching_up.h"

#include "node/http/state/peers.h"
#include "node/runtime/shard/redundancy.h"
#include "router/members.h"

struct progress {
    struct group_transfer_progress sum;
    bool lacks_space;
};

json_t *catching_up_nodes(struct shard *s)
{
    struct broker *b = shard_broker(s);
    json_t *nodes = json_array(), *groups[MEMBERS_MAX] = {0};
    for (uint32_t group = 0; broker_leader(b, 0) == b->params.node && group < b->params.group_count; group++) {
        for (uint64_t behind = broker_nodes_behind(b, group); behind; behind &= behind - 1) {
            int node = __builtin_ctzll(behind);
            if (!groups[node]) groups[node] = json_array();
            json_array_append_new(groups[node], json_integer(group));
        }
    }
    for (int node = 1; node < MEMBERS_MAX; node++) {
        if (!groups[node]) continue;
        json_t *name = json_slice(slice_str(topology_member(broker_topology(b), (uint8_t)node)->name));
        json_array_append_new(nodes, json_pack("{s:i, s:o, s:o}", "node", node, "name", name, "groups", groups[node]));
    }
    return nodes;
}

static void add_shard(struct shard *s, void *arg)
{
    const struct node_settings *settings = shard_settings(s);
    struct progress *p = arg;
    for (uint32_t id = shard_id(s); id < settings->placement.group_count; id += settings->shard_count) {
        const struct group *g = redundancy_replica(s, id);
        if (!g) continue;
        struct group_transfer_progress one = group_transfer_progress(g);
        p->sum.received_bytes += one.received_bytes;
        p->sum.total_bytes += one.total_bytes;
        p->lacks_space |= group_lacks_space(g);
    }
    p->lacks_space |= redundancy_log_is_full(s);
}

json_t *catching_up_here(struct http *h)
{
    struct progress p = {0};
    each_shard(h, add_shard, &p);
    return json_pack("{s:i, s:o, s:o, s:b}", "node", node_settings(h->params.node)->node, "received_bytes",
                     json_number(p.sum.received_bytes), "total_bytes", json_number(p.sum.total_bytes), "lacks_space",
                     p.lacks_space);
}

void catching_up_add_progress(struct http *h, json_t *nodes)
{
    if (!json_array_size(nodes)) return;
    json_t *replies = peers_ask(h->peers, "catching up");
    json_array_append_new(replies, catching_up_here(h));
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        for (size_t j = 0; j < json_array_size(replies); j++) {
            json_t *node = json_array_get(nodes, i), *reply = json_array_get(replies, j);
            if (json_equal(json_object_get(node, "node"), json_object_get(reply, "node")))
                json_object_update(node, reply);
        }
    }
    json_decref(replies);
}
