#include "node/http/state/quorum.h"

#include <time.h>

#include "base/mem.h"
#include "node/http/request/interruption.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/json.h"
#include "router/zones.h"

enum { CATCH_UP_MS = 1000, CATCH_UP_POLL_MS = 100 };

/* Sets of nodes have one bit for each node ID. */
struct group_progress {
    bool here;
    bool lacks_witness; /* Another replica has said that the group could not continue with the witness's vote. */
    uint64_t voters, up_to_date;
    uint64_t commit_index, written_index; /* of this node's replica */
    uint64_t target_index;                /* the highest commit index that any replica had at the first poll */
};

struct survey {
    struct http *http;
    uint8_t node;
    enum quorum_need need;
    uint64_t witnesses;
    uint64_t unreached[NODE_IDS]; /* by node: those to which it has no connection */
    bool can_degrade;             /* Nothing on this node stands in the way of degraded mode. */
    uint32_t group_count;
    struct group_progress *groups;
    struct members members;
};

static uint64_t bit_of(unsigned node)
{
    return UINT64_C(1) << node % NODE_IDS;
}

static void look_at_shard(struct shard *s, void *arg)
{
    struct survey *v = arg;
    v->witnesses |= shard_broker(s)->witnesses;
    v->can_degrade &= redundancy_of(s).reaches_witness && !redundancy_log_is_full(s);
    for (unsigned node = 1; node < NODE_IDS; node++)
        if (!shard_peer_connected(s, (uint8_t)node)) v->unreached[v->node] |= bit_of(node);
    for (uint32_t id = shard_id(s); id < v->group_count; id += shard_settings(s)->shard_count) {
        struct group *group = redundancy_replica(s, id);
        struct group_status status;
        if (!group) continue;
        group_status(group, &status);
        v->groups[id] = (struct group_progress){.here = true,
                                                .commit_index = status.commit_index,
                                                .written_index = status.durable_index,
                                                .target_index = status.commit_index};
        if (broker_group_is_disused(shard_broker(s), id)) continue; /* Without voters, it is never behind. */
        for (uint32_t i = 0; i < status.member_count; i++)
            if (status.members[i].role == GROUP_VOTER) v->groups[id].voters |= bit_of(status.members[i].node);
    }
}

static void survey_open(struct survey *v, struct http *h)
{
    const struct node_settings *settings = node_settings(h->params.node);
    *v = (struct survey){.http = h, .node = settings->node, .group_count = settings->placement.group_count};
    v->groups = mem_zalloc(v->group_count * sizeof *v->groups);
    v->can_degrade = settings->witness ? !node_disk_hangs_any(h->params.node) : !settings->forbids_degraded;
    each_shard(h, look_at_shard, v);
}

json_t *quorum_replicas_here(struct http *h)
{
    struct survey v;
    json_t *rows = json_array();
    survey_open(&v, h);
    for (uint32_t id = 0; id < v.group_count; id++) {
        const struct group_progress *g = &v.groups[id];
        if (!g->here) continue;
        json_array_append_new(rows, json_pack("{s:i, s:i, s:I, s:I, s:b, s:I}", "node", (int)v.node, "group", (int)id,
                                              "Commit Index", (json_int_t)g->commit_index, "Last Written",
                                              (json_int_t)g->written_index, "can_degrade", v.can_degrade, "unreached",
                                              (json_int_t)v.unreached[v.node]));
    }
    mem_free(v.groups);
    return rows;
}

/* One of the remaining servers must itself reach a majority. */
static bool survives(const struct survey *v, const struct group_progress *g, uint64_t remaining)
{
    for (uint64_t servers = remaining & ~v->witnesses; servers; servers &= servers - 1) {
        uint64_t reached = remaining & ~v->unreached[__builtin_ctzll(servers)];
        if (zone_group_survives(g->voters, reached, v->witnesses, !g->lacks_witness)) return true;
    }
    return false;
}

static bool is_behind(const struct survey *v, const struct group_progress *g)
{
    int voters = __builtin_popcountll(g->voters);
    if (!(g->voters & bit_of(v->node)) || voters == 1) return false;
    uint64_t others = g->up_to_date & g->voters & ~bit_of(v->node);
    if (v->need == QUORUM_MAJORITY) return !survives(v, g, others);
    return !(v->witnesses & bit_of(v->node)) && !(others & ~v->witnesses);
}

/* --- asking --- */

static json_t *ask(const struct survey *v)
{
    json_t *replies = peers_ask(v->http->peers, "replicas");
    json_t *rows = json_array();
    for (size_t i = 0; i < json_array_size(replies); i++) json_array_extend(rows, json_array_get(replies, i));
    json_decref(replies);
    return rows;
}

static struct group_progress *group_of(const struct survey *v, const json_t *row)
{
    uint64_t id = json_get_u64(row, "group");
    return id < v->group_count ? &v->groups[id] : NULL;
}

/* This node's own replica may be the one that is behind. */
static void raise_targets(const struct survey *v, const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        struct group_progress *g = group_of(v, row);
        if (g && json_get_u64(row, "Commit Index") > g->target_index)
            g->target_index = json_get_u64(row, "Commit Index");
    }
}

/* The commit index shows that the written entries are the leader's, and not those of an earlier term. The
 * witness is kept behind on purpose, so it only has to reply. */
static void note_up_to_date(struct survey *v, const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        struct group_progress *g = group_of(v, row);
        uint64_t node = bit_of((unsigned)json_get_u64(row, "node"));
        if (!g) continue;
        bool has_all = json_get_u64(row, "Commit Index") >= g->target_index &&
                       json_get_u64(row, "Last Written") >= g->target_index;
        if (has_all || v->witnesses & node) g->up_to_date |= node;
        v->unreached[json_get_u64(row, "node") % NODE_IDS] = json_get_u64(row, "unreached");
        g->lacks_witness |= g->voters & node && !json_is_true(json_object_get(row, "can_degrade"));
    }
}

static uint32_t count_behind(const struct survey *v)
{
    uint32_t count = 0;
    for (uint32_t id = 0; id < v->group_count; id++) count += is_behind(v, &v->groups[id]);
    return count;
}

uint32_t quorum_groups_behind(struct http *h, enum quorum_need need)
{
    struct survey v;
    survey_open(&v, h);
    v.need = need;
    members_open(h, &v.members);
    uint64_t until_ms = node_uptime_ms(h->params.node) + CATCH_UP_MS;
    for (unsigned poll = 0; count_behind(&v) && node_uptime_ms(h->params.node) < until_ms; poll++) {
        if (poll && !http_pause(h, CATCH_UP_POLL_MS)) break;
        json_t *rows = ask(&v);
        if (!poll) raise_targets(&v, rows);
        note_up_to_date(&v, rows);
        json_decref(rows);
    }
    uint32_t count = count_behind(&v);
    members_close(&v.members);
    mem_free(v.groups);
    return count;
}
