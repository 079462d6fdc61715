/* /api/cluster: the members, where replicas belong, and what an operator does about them: drain, revive, leave, forget.
 * A node joins by itself (cluster.join). Not RabbitMQ's. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "node/cluster/control/preferred_leader.h"
#include "node/cluster/control/removal_check.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/catching_up.h"
#include "node/http/api/degraded.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/placement.h"
#include "node/http/request/interruption.h"
#include "node/http/request/request.h"
#include "node/http/state/majority.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/cluster_settings.h"
#include "router/members.h"
#include "router/recreation.h"

enum { FORGET_POLL_MS = 25, FORGET_TIMEOUT_MS = REMOVAL_CHECK_MS - 1000 };

static const char *const states[] = {
    [MEMBER_IN] = "member", [MEMBER_DRAINING] = "draining", [MEMBER_LEAVING] = "leaving", [MEMBER_GONE] = "removed"};

/* --- looking --- */

static json_t *differing_settings(const struct topology *t, uint8_t node)
{
    json_t *differences = json_array();
    struct slice list = cluster_settings_of_member(t, node);
    for (struct setting_difference d; cluster_settings_next_difference(t, &list, &d);)
        json_array_append_new(differences,
                              json_pack("{s:s, s:o, s:o}", "key", d.key, "value", json_slice(slice_str(d.own_value)),
                                        "cluster_value", json_slice(slice_str(d.cluster_value))));
    return differences;
}

static json_t *member_json(struct shard *s, uint8_t node)
{
    struct topology *t = broker_topology(shard_broker(s));
    const struct member *m = topology_member(t, node);
    int replicas = 0, first = 0;
    struct leader_preference preference;
    broker_leader_preference(shard_broker(s), &preference);
    for (uint32_t g = 1; g < shard_settings(s)->placement.group_count; g++) {
        const struct placed *p = topology_placed(t, g);
        replicas += p->count && memchr(p->nodes, node, p->count);
        struct placed line;
        leader_preference_line(t, &preference, g, &line);
        first += line.count && line.nodes[0] == node;
    }
    const struct group *meta = redundancy_replica(s, 0);
    return json_pack("{s:i, s:o, s:s, s:s, s:s, s:i, s:s, s:b, s:i, s:i, s:b, s:i, s:o, s:b}", "id", node, "name",
                     json_slice(slice_str(*m->name ? m->name : shard_node_name(s, node))), "address", m->address,
                     "zone", m->zone, "tags", m->tags, "level", m->level, "state", states[m->state], "running",
                     shard_peer_connected(s, node), "replicas", replicas, "preferred_leader_of", first, "witness",
                     broker_is_witness(shard_broker(s), node), "leader_weight", preference.weight[node],
                     "differing_settings", differing_settings(t, node), "voter", meta && group_has_voter(meta, node));
}

/* Only the leader of the meta group knows what has still to move: both are null elsewhere. */
static void look_at_moves(struct shard *s, void *arg)
{
    struct broker *b = shard_broker(s);
    bool knows = broker_leader(b, 0) == shard_settings(s)->node;
    json_put(arg, "settled", knows ? json_boolean(broker_settled(b)) : json_null());
    json_put(arg, "moves_open", knows ? json_integer(broker_moves_open(b)) : json_null());
    json_put(arg, "catching_up", catching_up_nodes(s));
}

json_t *moves_here(struct http *h)
{
    json_t *o = json_object();
    shard_call_any(node_shard(h->params.node, 0), look_at_moves, o);
    return o;
}

/* Another node may know. */
static void ask_for_moves(struct http *h, json_t *o)
{
    size_t i;
    json_t *answers = peers_ask(h->peers, "moves"), *answer;
    json_array_foreach(answers, i, answer)
        if (json_is_integer(json_object_get(answer, "moves_open"))) json_object_update_existing(o, answer);
    json_decref(answers);
}

static void look_at_members(struct shard *s, void *arg)
{
    json_t *o = arg, *members = json_array();
    struct broker *b = shard_broker(s);
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        uint8_t state = topology_member(broker_topology(b), node)->state;
        if (state != MEMBER_UNKNOWN && state != MEMBER_GONE) json_array_append_new(members, member_json(s, node));
    }
    json_put(o, "members", members);
    json_put(o, "level", json_integer(topology_level(broker_topology(b))));
    json_put(o, "leader", json_integer(broker_leader(b, 0)));
    look_at_moves(s, o);
}

void api_members_list(struct request *r, struct answer *a)
{
    json_t *o = json_object();
    majority_put_staleness(r->http, o);
    shard_call_any(node_shard(r->http->params.node, 0), look_at_members, o);
    if (json_is_null(json_object_get(o, "moves_open"))) ask_for_moves(r->http, o);
    catching_up_add_progress(r->http, json_object_get(o, "catching_up"));
    degraded_put(o, r->http);
    const json_t *members = json_object_get(o, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        json_t *member = json_array_get(members, i);
        uint8_t node = (uint8_t)json_integer_value(json_object_get(member, "id"));
        const char *obstacle = redundancy_forbids_leaving(r->http->params.node, node);
        if (obstacle) json_put(member, "leave_refusal", json_string(obstacle));
    }
    answer_json(a, o);
}

static json_t *node_numbers(uint64_t nodes)
{
    json_t *numbers = json_array();
    for (int node = 1; node < MEMBERS_MAX; node++)
        if (nodes >> node & 1) json_array_append_new(numbers, json_integer(node));
    return numbers;
}

/* `wanted` is null but on the leader of the meta group, who alone looks at what queues want. */
static json_t *group_json(struct broker *b, uint32_t g)
{
    const struct placed *p = topology_placed(broker_topology(b), g);
    const struct placement_order *order = topology_order(broker_topology(b), g);
    uint32_t wanted = g ? broker_wanted_replicas(b, g) : 0;
    json_t *nodes = json_array();
    for (uint32_t i = 0; i < p->count; i++) json_array_append_new(nodes, json_integer(p->nodes[i]));
    return json_pack("{s:i, s:i, s:o, s:o, s:b, s:i, s:i, s:o, s:o}", "group", (int)g, "leader",
                     (int)broker_leader(b, g), "placement", nodes, "wanted",
                     wanted ? json_integer(wanted) : json_null(), "spare",
                     topology_class(broker_topology(b), g) != NULL, "ordered", (int)order->count, "ordered_leader",
                     (int)order->leader, "with", node_numbers(order->with), "without", node_numbers(order->without));
}

static void look_at_groups(struct shard *s, void *arg)
{
    struct broker *b = shard_broker(s);
    for (uint32_t g = 0; g < shard_settings(s)->placement.group_count; g++) {
        if (!topology_group_is_there(broker_topology(b), g)) continue;
        json_t *group = group_json(b, g);
        json_put(group, "preferred_leader", json_integer(broker_preferred_leader(b, g)));
        json_put(group, "generation", json_integer(recreation_of(broker_topology(b), g).generation));
        json_put(group, "may_hold_messages", json_boolean(custody_holds_messages(broker_topology(b), g)));
        json_array_append_new(arg, group);
    }
}

void api_groups_list(struct request *r, struct answer *a)
{
    json_t *array = json_array();
    shard_call_any(node_shard(r->http->params.node, 0), look_at_groups, array);
    answer_json(a, array);
}

/* --- changing --- */

struct look {
    uint8_t node;
    bool known, up;
    bool may_be_outdated; /* This node's list of members may lack some. */
};

static void look_at_one(struct shard *s, void *arg)
{
    struct look *l = arg;
    uint8_t state = topology_member(broker_topology(shard_broker(s)), l->node)->state;
    l->known = state != MEMBER_UNKNOWN && state != MEMBER_GONE;
    l->up = shard_peer_connected(s, l->node);
    l->may_be_outdated = !broker_leader(shard_broker(s), 0) || !broker_topology_is_caught_up(shard_broker(s));
}

/* The member that the path names; false: answered 404, or 503 if this node cannot tell. */
static bool find(struct request *r, struct look *l, struct answer *a)
{
    char text[8] = {0}, *end;
    struct slice given = r->captures[0];
    memcpy(text, given.data, given.size < sizeof text - 1 ? given.size : sizeof text - 1);
    unsigned long id = strtoul(text, &end, 10);
    *l = (struct look){.node = (uint8_t)id};
    if (given.size && given.size < sizeof text && !*end && id > 0 && id < MEMBERS_MAX)
        shard_call_any(node_shard(r->http->params.node, 0), look_at_one, l);
    if (!l->known && l->may_be_outdated)
        answer_error(
            a, 503, "service_unavailable",
            "this node does not know the cluster's current members: it is still starting, or it cannot reach a "
            "majority of the nodes");
    else if (!l->known) answer_not_found(a);
    return l->known;
}

static void answer_change(const struct node_change_result *result, struct answer *a)
{
    if (!result->reply_code) answer_done(a, false);
    else if (result->reply_code == 404) answer_not_found(a);
    else if (result->reply_code == REMOVAL_GUARD_REFUSAL) answer_error(a, 409, "conflict", result->text);
    else if (result->reply_code == 541) answer_error(a, 503, "service_unavailable", result->text);
    else answer_error(a, 412, "precondition_failed", result->text);
}

static void set_state(struct request *r, uint8_t node, enum member_state state, struct answer *a)
{
    struct topology_command c = member_state_command(node, state);
    struct node_change_result result;
    node_change(r->http->params.node, &c, &result);
    answer_change(&result, a);
}

static void change(struct request *r, enum member_state state, struct answer *a)
{
    struct look l;
    if (find(r, &l, a)) set_state(r, l.node, state, a);
}

void api_member_drain(struct request *r, struct answer *a)
{
    change(r, MEMBER_DRAINING, a);
}

void api_member_revive(struct request *r, struct answer *a)
{
    change(r, MEMBER_IN, a);
}

void api_member_leave(struct request *r, struct answer *a)
{
    struct look l;
    if (!find(r, &l, a)) return;
    const char *obstacle = redundancy_forbids_leaving(r->http->params.node, l.node);
    char reason[TOPOLOGY_TEXT_MAX];
    bool checks_space = !request_query(r, "check_space") || request_condition(r, "check_space");
    if (obstacle) answer_error(a, 409, "conflict", obstacle);
    else if (checks_space && placement_forbids_leaving(r->http, l.node, reason, sizeof reason))
        answer_error(a, 507, "insufficient_storage", reason);
    else set_state(r, l.node, MEMBER_LEAVING, a);
}

void api_member_stay(struct request *r, struct answer *a)
{
    struct look l;
    struct node_change_result result;
    if (!find(r, &l, a)) return;
    struct topology_command c = member_cancel_leave_command(l.node);
    node_change(r->http->params.node, &c, &result);
    answer_change(&result, a);
}

struct removal {
    uint8_t node;
    bool has_begun;
    struct removal_verdict verdict;
};

static void poll_removal(struct shard *s, void *arg)
{
    struct removal *removal = arg;
    if (!removal->has_begun) removal_check_reset(shard_broker(s), removal->node);
    removal->has_begun = true;
    removal->verdict = removal_check_poll(shard_broker(s), removal->node);
}

static void refuse_running_node(struct answer *a)
{
    answer_error(a, 409, "conflict",
                 "the node is still running; stop it first, or remove it gracefully with warrenctl leave_cluster "
                 "(POST .../leave)");
}

static void refuse_unproven_removal(const struct removal_verdict *verdict, struct answer *a)
{
    char reason[TOPOLOGY_TEXT_MAX];
    snprintf(
        reason, sizeof reason,
        "%u Raft groups with a replica on this node have no majority without it, among them group %u. Start this node "
        "or another stopped node first. Forgetting the node anyway (?force=true) may permanently lose the messages in "
        "these groups, including those that deleted queues were still forwarding",
        verdict->unproven_groups, verdict->first_unproven);
    answer_error(a, 409, "conflict", reason);
}

/* The timeout leaves time for elections in the groups that the node has led. */
static void forget_if_safe(struct http *h, uint8_t node, struct answer *a)
{
    struct node *n = h->params.node;
    struct removal removal = {.node = node};
    struct node_change_result result = {0};
    for (uint64_t until_ms = node_uptime_ms(n) + FORGET_TIMEOUT_MS; node_uptime_ms(n) < until_ms;) {
        struct topology_command c = member_state_command(node, MEMBER_GONE);
        shard_call_any(node_shard(n, 0), poll_removal, &removal);
        removal_guard_attach(&removal.verdict.guard, &c);
        if (removal.verdict.may_forget && node_change(n, &c, &result) != REMOVAL_GUARD_REFUSAL) break;
        if (!http_pause(h, FORGET_POLL_MS)) break;
    }
    if (removal.verdict.may_forget) answer_change(&result, a);
    else if (removal.verdict.is_running) refuse_running_node(a);
    else refuse_unproven_removal(&removal.verdict, a);
}

/* What is forgotten is not asked to move anything: it must be dead. */
void api_member_forget(struct request *r, struct answer *a)
{
    struct look l;
    if (!find(r, &l, a)) return;
    if (l.up) refuse_running_node(a);
    else if (request_flag(r, "force")) set_state(r, l.node, MEMBER_GONE, a);
    else forget_if_safe(r->http, l.node, a);
}
