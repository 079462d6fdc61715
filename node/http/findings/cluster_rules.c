/* The rules about members, majorities and leaders. Every node applies them to its own view. */
#include <stdio.h>

#include "node/http/api/degraded.h"
#include "node/http/findings/findings.h"
#include "node/http/findings/round.h"
#include "node/http/state/shards.h"
#include "node/queue/port/alarms.h"
#include "node/runtime/shard/redundancy.h"
#include "router/custody.h"
#include "router/json.h"
#include "router/members.h"
#include "router/migration_vhost.h"

struct cluster_view {
    struct round *round;
    bool has_majority;
    bool has_lost_node;    /* A member is unreachable, although nobody has drained or stopped it. */
    bool has_drained_node; /* A drained member is unreachable. */
    uint64_t leaderless_groups;
};

/* A replica of a disused group counts, because it keeps this node's log from being trimmed. So does a group
 * whose deleted queues may still have messages to forward. */
void findings_count_leaderless_groups(struct shard *s, void *count)
{
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    for (uint32_t group = shard_id(s); group < settings->placement.group_count; group += settings->shard_count)
        *(uint64_t *)count += topology_group_is_there(broker_topology(b), group) && !broker_group_is_led(b, group) &&
                              (broker_group(b, group) || !broker_group_is_disused(b, group) ||
                               custody_of(broker_topology(b), group).deleted_queues);
}

/* Reads the journal that `warrenctl migrate cutover` keeps, which outlasts a command that was killed. */
bool findings_cutover_is_paused(struct shard *s)
{
    const struct registry_item *item = registry_find(broker_topology(shard_broker(s)), REGISTRY_PARAMETER,
                                                     slice_str(MIGRATION_VHOST), slice_str("migration"), slice_str("cutover"));
    json_t *journal = item ? json_of(item->value, NULL) : NULL;
    bool is_paused = json_is_true(json_object_get(journal, "is_paused"));
    json_decref(journal);
    return is_paused;
}

static void report_absence(struct cluster_view *v, struct shard *s, uint8_t node, const char *name)
{
    struct round *r = v->round;
    bool was_stopped = shard_broker(s)->alarms.reports[node] & ALARM_STOPPING;
    bool has_just_started = r->now_ms < shard_settings(s)->node_timeout_ms; /* It may not have connected yet. */
    struct condition c = {FINDING_NODE_DOWN, .name = slice_str(name), .is_certain = !was_stopped && !has_just_started};
    const char *why = NULL;
    v->has_lost_node |= c.is_certain;
    if (shard_refused_by(s, &why) == node) {
        c.remedy = "Correct that cause on the node that differs from the others, and restart it.";
        round_report(r, c, "%s is running, but refuses the connection with %s: %s.", name, r->node, why);
    } else if (was_stopped) {
        round_report(r, c, "%s was stopped gracefully, and has not rejoined.", name);
    } else {
        round_report(r, c, "%s is down, or %s cannot reach it.", name, r->node);
    }
}

static void check_member(struct cluster_view *v, struct shard *s, uint8_t node, uint16_t highest_level)
{
    struct round *r = v->round;
    const struct member *member = topology_member(broker_topology(shard_broker(s)), node);
    const char *name = member_name(s, node);
    char by_id[sizeof "node 255"];
    snprintf(by_id, sizeof by_id, "node %u", node);
    if (!strcmp(name, "unknown")) name = by_id; /* A node that starts without a majority may not know the names. */
    bool is_down = node != shard_settings(s)->node && !shard_peer_connected(s, node);
    if (member->state == MEMBER_DRAINING) {
        v->has_drained_node |= is_down;
        round_report(r, (struct condition){FINDING_MAINTENANCE, .name = slice_str(name), .argument = slice_str("revive")},
                     "%s is drained for maintenance%s, so it takes no clients and leads no queues.", name, is_down ? " and is down" : "");
    } else if (is_down) {
        report_absence(v, s, node, name);
    }
    if (member->level && member->level < highest_level)
        round_report(r, (struct condition){FINDING_UPGRADE_UNFINISHED, .name = slice_str(name)},
                     "%s runs an older version than other nodes (feature level %u instead of %u), so new features are off.", name,
                     member->level, highest_level);
}

static void check_members(struct shard *s, void *arg)
{
    struct cluster_view *v = arg;
    struct round *r = v->round;
    uint8_t nodes[NODE_IDS];
    uint32_t count = shard_members(s, nodes);
    uint16_t highest_level = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint16_t level = topology_member(broker_topology(shard_broker(s)), nodes[i])->level;
        if (level > highest_level) highest_level = level;
    }
    for (uint32_t i = 0; i < count; i++) check_member(v, s, nodes[i], highest_level);

    struct redundancy redundancy = redundancy_of(s);
    int servers = __builtin_popcountll(redundancy.servers), reached = servers - __builtin_popcountll(redundancy.missing_servers);
    bool witness_helps = redundancy.reaches_witness && !shard_settings(s)->forbids_degraded;
    v->has_majority = 2 * reached + witness_helps > servers;
    if (!v->has_majority)
        round_report(r, (struct condition){FINDING_LOST_MAJORITY, .is_certain = r->now_ms >= shard_settings(s)->node_timeout_ms},
                     "%s reaches only %d of %d servers, which is no majority%s. It cannot confirm messages or accept clients.", r->node,
                     reached, servers, redundancy.reaches_witness && !witness_helps ? " while cluster.allow_degraded is false" : "");
    if (findings_cutover_is_paused(s))
        round_report(r, (struct condition){FINDING_CLIENTS_PAUSED}, "A cut-over from or to RabbitMQ keeps all clients paused.");
}

static void check_warnings(const struct cluster_view *v)
{
    json_t *status = json_object();
    degraded_put(status, v->round->http);
    const json_t *warnings = json_object_get(status, "warnings");
    bool is_degraded = json_is_true(json_object_get(status, "degraded"));
    if (is_degraded && !v->has_drained_node)
        round_report(v->round, (struct condition){FINDING_DEGRADED, .is_certain = v->has_lost_node}, "%s",
                     json_string_value(json_array_get(warnings, 0)));
    for (size_t i = is_degraded; i < json_array_size(warnings); i++) {
        struct slice text = slice_json(json_array_get(warnings, i));
        round_report(v->round, (struct condition){FINDING_CLUSTER_WARNING, .detail = text}, "%.*s", SLICE_ARG(text));
    }
    json_decref(status);
}

void cluster_rules_apply(struct round *r)
{
    struct cluster_view v = {r};
    shard_call_any(node_shard(r->http->params.node, 0), check_members, &v);
    if (!v.has_majority) return;
    check_warnings(&v);
    each_shard(r->http, findings_count_leaderless_groups, &v.leaderless_groups);
    if (v.leaderless_groups)
        round_report(r, (struct condition){FINDING_NO_LEADER, .is_certain = v.has_lost_node},
                     "%s knows no leader of %" PRIu64 " of the Raft groups, so their queues are unavailable.", r->node,
                     v.leaderless_groups);
}
