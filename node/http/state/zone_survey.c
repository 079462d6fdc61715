#include "node/http/state/zone_survey.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/json.h"
#include "router/zones.h"

enum { REPLY_TIMEOUT_MS = 1000 };

static uint64_t bit_of(uint8_t node)
{
    return UINT64_C(1) << node % MEMBERS_MAX;
}

/* --- this node's view --- */

static void survey_members(struct shard *s, void *arg)
{
    struct zone_survey *survey = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const char *tag = broker_placement_tag(shard_broker(s));
    uint64_t seen = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(t, node);
        if (!member_is_current(m)) continue;
        struct slice name = zone_of_member(m, tag);
        if (shard_peer_connected(s, node)) survey->running |= bit_of(node);
        if (broker_is_witness(shard_broker(s), node)) survey->witnesses |= bit_of(node);
        if (!name.size) survey->without_zone |= bit_of(node);
        if (!name.size || seen & bit_of(node)) continue;
        struct surveyed_zone *zone = &survey->zones[survey->zone_count++];
        snprintf(zone->name, sizeof zone->name, "%.*s", (int)name.size, (const char *)name.data);
        zone->nodes = zone_members(t, tag, name);
        seen |= zone->nodes;
    }
}

static void survey_replica(const struct group *replica, uint64_t running, struct surveyed_group *g)
{
    struct group_status status;
    group_status(replica, &status);
    g->configuration_index = status.configuration_index;
    g->leader_term = status.leads ? status.term : 0;
    for (uint32_t i = 0; i < status.member_count; i++) {
        uint8_t node = status.members[i].node;
        uint64_t match = status.match_index[i];
        if (status.members[i].role != GROUP_VOTER) continue;
        g->voters |= bit_of(node);
        /* The witness is kept behind on purpose. In degraded mode, it refuses a server that lacks a single entry. */
        uint64_t tolerance = status.degraded ? 0 : GROUP_ENTRIES_IN_FLIGHT_MAX;
        bool is_behind = !match || status.stalled[i] || (!status.witness[i] && match + tolerance < status.commit_index);
        is_behind |= !status.witness[i] && !(running & bit_of(node));
        if (status.leads && node != status.leader && is_behind) g->behind |= bit_of(node);
    }
}

static void survey_groups(struct shard *s, void *arg)
{
    struct zone_survey *survey = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    if (redundancy_log_is_full(s)) survey->cannot_write |= bit_of(shard_settings(s)->node);
    for (uint32_t id = shard_id(s); id < survey->group_count; id += shard_settings(s)->shard_count) {
        struct surveyed_group *g = &survey->groups[id];
        const struct placed *placed = topology_placed(t, id);
        const struct group *replica = broker_group(shard_broker(s), id);
        g->queues = id ? topology_group_queues(t, id) : 0;
        g->is_needed = topology_group_is_usual(t, id) || g->queues;
        for (uint32_t i = 0; i < placed->count; i++) g->placed |= bit_of(placed->nodes[i]);
        if (replica) survey_replica(replica, survey->running, g);
    }
}

static int compare_zones(const void *left, const void *right)
{
    return strcmp(((const struct surveyed_zone *)left)->name, ((const struct surveyed_zone *)right)->name);
}

struct zone_survey *zone_survey_create(struct http *h)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct zone_survey *survey = mem_zalloc(sizeof *survey + settings->placement.group_count * sizeof *survey->groups);
    survey->group_count = settings->placement.group_count;
    survey->allow_degraded = !settings->forbids_degraded;
    shard_call_any(node_shard(h->params.node, 0), survey_members, survey);
    survey->unreached[settings->node % MEMBERS_MAX] = ~survey->running;
    if (survey->witnesses & ~survey->running) survey->cannot_degrade = bit_of(settings->node);
    if (settings->forbids_degraded) survey->cannot_degrade = survey->running;
    qsort(survey->zones, survey->zone_count, sizeof *survey->zones, compare_zones);
    if (survey->zone_count) each_shard(h, survey_groups, survey);
    return survey;
}

void zone_survey_destroy(struct zone_survey *survey)
{
    mem_free(survey);
}

bool zone_survey_stops(const struct zone_survey *survey, const struct surveyed_zone *zone, uint32_t group)
{
    if (group >= survey->group_count) return false;
    const struct surveyed_group *g = &survey->groups[group];
    uint64_t remaining = survey->running & ~zone->nodes & ~g->behind & ~survey->cannot_write;
    bool can_degrade = !(remaining & survey->cannot_degrade);
    if (!g->is_needed || !g->voters) return false;
    if (g->lacks_leader) return true;
    /* One of the remaining servers must itself reach a majority. */
    for (uint64_t servers = remaining & g->voters & ~survey->witnesses; servers; servers &= servers - 1) {
        uint64_t reached = remaining & ~survey->unreached[__builtin_ctzll(servers)];
        if (zone_group_survives(g->voters, reached, survey->witnesses, can_degrade)) return false;
    }
    return true;
}

/* --- the other nodes' views --- */

json_t *zone_voters_here(struct http *h)
{
    struct zone_survey *survey = zone_survey_create(h);
    json_t *rows = json_array();
    for (uint32_t id = 0; id < survey->group_count; id++) {
        const struct surveyed_group *g = &survey->groups[id];
        if (!g->voters) continue;
        json_array_append_new(
            rows, json_pack("{s:i, s:I, s:I, s:I, s:I, s:I, s:i, s:I, s:I}", "group", (int)id, "voters",
                            (json_int_t)g->voters, "configuration", (json_int_t)g->configuration_index, "leader_term",
                            (json_int_t)g->leader_term, "behind", (json_int_t)g->behind, "cannot_degrade",
                            (json_int_t)survey->cannot_degrade, "node", (int)node_settings(h->params.node)->node,
                            "running", (json_int_t)survey->running, "cannot_write", (json_int_t)survey->cannot_write));
    }
    zone_survey_destroy(survey);
    return rows;
}

/* The newest configuration wins, and among its replicas the newest leader. */
static void take_view(struct zone_survey *survey, const json_t *row)
{
    uint64_t id = json_get_u64(row, "group"), index = json_get_u64(row, "configuration"),
             term = json_get_u64(row, "leader_term");
    survey->cannot_write |= json_get_u64(row, "cannot_write");
    survey->cannot_degrade |= json_get_u64(row, "cannot_degrade");
    survey->unreached[json_get_u64(row, "node") % MEMBERS_MAX] = ~json_get_u64(row, "running");
    if (id >= survey->group_count) return;
    struct surveyed_group *g = &survey->groups[id];
    if (index < g->configuration_index || (index == g->configuration_index && term < g->leader_term)) return;
    g->configuration_index = index;
    g->leader_term = term;
    g->voters = json_get_u64(row, "voters");
    g->behind = json_get_u64(row, "behind");
}

void zone_survey_complete(struct zone_survey *survey, struct http *h)
{
    if (!survey->zone_count) return;
    json_t *replies = peers_ask_within(h->peers, "voters", REPLY_TIMEOUT_MS);
    for (size_t i = 0; i < json_array_size(replies); i++) {
        const json_t *rows = json_array_get(replies, i);
        for (size_t k = 0; k < json_array_size(rows); k++) take_view(survey, json_array_get(rows, k));
    }
    json_decref(replies);
    for (uint32_t id = 0; id < survey->group_count; id++) {
        struct surveyed_group *g = &survey->groups[id];
        g->lacks_leader = !g->leader_term;
        if (!g->voters) g->voters = g->placed;
    }
}
