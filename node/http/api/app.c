/* /api/this-node/reset and /api/this-node/join: RabbitMQ's `reset` and `join_cluster`. This file decides whether they are
 * safe. The work is done by a restart of the process (node/runtime/start/restart.h).
 *
 * A reply of 503 means that the same request may succeed later, and 409 that somebody has to act first. */
#include <stdio.h>

#include "config/config.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/members.h"
#include "router/site.h"

static const char still_serving[] = "the node is still serving clients; run warrenctl stop_app first";
static const char was_removed[] =
    "this node was removed from its cluster and still has its old data; run warrenctl reset first";

/* What the node knows about its place in a cluster. */
struct standing {
    bool has_others;  /* The cluster has, or may have, other members. */
    bool removed;     /* The cluster has removed this node. */
    bool informed;    /* The node knows a leader of the meta group, and its list of members is current. */
    bool leaving;     /* The node has already begun to leave. */
    bool member_down; /* Another member is not connected. */
    uint8_t role;     /* enum site_role */
};

static void look_at_standing(struct shard *s, void *arg)
{
    struct standing *standing = arg;
    struct broker *b = shard_broker(s);
    const struct group *meta = broker_group(b, 0);
    struct group_status status = {0};
    uint8_t self = shard_settings(s)->node;
    /* After a restart without a majority, the topology may not list the other members yet. The meta group's log does. */
    if (meta) group_status(meta, &status);
    standing->has_others = !meta || status.member_count != 1 || status.changing;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        uint8_t state = topology_member(broker_topology(b), node)->state;
        if (node == self || state == MEMBER_UNKNOWN || state == MEMBER_GONE) continue;
        standing->has_others = true;
        standing->member_down |= !shard_peer_connected(s, node);
    }
    standing->informed = broker_leader(b, 0) && broker_topology_is_caught_up(b);
    standing->removed |= standing->informed && topology_member(broker_topology(b), self)->state == MEMBER_GONE;
    standing->leaving = topology_member(broker_topology(b), self)->state == MEMBER_LEAVING;
    standing->role = topology_site(broker_topology(b))->role;
}

static struct standing standing_of(struct http *h)
{
    struct node *n = h->params.node;
    struct standing standing = {.removed = node_settings(n)->start_mode == NODE_START_REMOVED || node_removed_any(n)};
    if (!node_is_blank(n)) shard_call_any(node_shard(n, 0), look_at_standing, &standing);
    if (standing.has_others && !standing.informed && !standing.removed) standing.removed = h->params.join_is_removed(n);
    return standing;
}

static void conflict(struct answer *a, const char *reason)
{
    answer_error(a, 409, "conflict", reason);
}

static void not_now(struct answer *a, const char *reason)
{
    answer_error(a, 503, "service_unavailable", reason);
}

/* Returns false, and replies, if another request was first. */
static bool restart(struct node *n, const struct node_restart *request, struct answer *a)
{
    bool accepted = node_request_restart(n, request);
    if (accepted) answer_empty(a, 202);
    else not_now(a, "the node is already stopping or restarting");
    return accepted;
}

/* --- reset --- */

/* A leave must not begin unless it can finish. Returns the obstacle, or NULL. */
static const char *why_not_leave(struct node *n, const struct standing *standing)
{
    if (!standing->informed)
        return "this node cannot leave its cluster, because it does not reach a majority of the nodes";
    if (node_stuck_groups(n, node_settings(n)->node))
        return "this node cannot leave its cluster, because a Raft group with a replica on this node has no majority";
    if (standing->member_down && node_critical_groups(n))
        return "this node cannot leave its cluster, because another node is down and a Raft group would lose its "
               "majority";
    return redundancy_forbids_leaving(n, node_settings(n)->node);
}

static void leave_and_reset(struct request *r, const struct standing *standing, struct answer *a)
{
    struct node *n = r->http->params.node;
    struct topology_command leave = member_state_command(node_settings(n)->node, MEMBER_LEAVING);
    struct node_change_result result;
    struct err err;
    const char *obstacle = standing->leaving ? NULL : why_not_leave(n, standing);
    if (!obstacle && !standing->leaving && node_change(n, &leave, &result)) obstacle = result.text;
    if (obstacle) {
        not_now(a, obstacle);
        return;
    }
    this_node_audit(r, "reset leaves=true forced=false");
    if (r->http->params.reset_after_leaving(node_settings(n), &err)) answer_error(a, 500, "internal_error", err.text);
    else answer_empty(a, 202);
}

void api_node_reset(struct request *r, struct answer *a)
{
    struct node *n = r->http->params.node;
    bool may_leave, forced, stays_stopped;
    if (!body_bool(r, "leave", false, &may_leave, a) || !body_bool(r, "force", false, &forced, a) ||
        !body_bool(r, "stay_stopped", false, &stays_stopped, a))
        return;
    struct standing standing = standing_of(r->http);
    bool is_member = standing.has_others && !standing.removed;
    struct node_restart request = {.mode = stays_stopped ? NODE_START_BLANK : NODE_START_NORMAL,
                                   .resets = node_settings(n)->start_mode != NODE_START_BLANK};
    if (is_member && !may_leave && !forced)
        conflict(a, "this node is a member of a cluster; remove it with warrenctl leave_cluster, or use warrenctl "
                    "reset, which leaves the cluster first");
    else if (!node_suspended_any(n)) conflict(a, still_serving);
    else if (is_member && !forced) leave_and_reset(r, &standing, a);
    else if (restart(n, &request, a)) this_node_audit(r, "reset leaves=false forced=%s", is_member ? "true" : "false");
}

/* --- join --- */

struct holdings {
    uint64_t messages;
    bool unknown; /* A group has not applied its log yet. */
};

static void count_messages(struct shard *s, void *arg)
{
    struct holdings *holdings = arg;
    struct broker *b = shard_broker(s);
    holdings->messages += shard_held_messages(s);
    for (uint32_t group = 1; group < shard_settings(s)->placement.group_count; group++) {
        struct group_status status;
        if (!broker_queues(b, group)) continue;
        group_status(broker_group(b, group), &status);
        holdings->unknown |= !status.leads || status.applied_index < status.last_index;
    }
}

/* Returns true if the node holds no messages. Replies otherwise. */
static bool is_empty(struct http *h, struct answer *a)
{
    struct holdings holdings = {0};
    char reason[256];
    each_shard(h, count_messages, &holdings);
    snprintf(reason, sizeof reason,
             "this node holds %llu messages, which joining a cluster would discard; consume or move them, or discard "
             "them with warrenctl reset",
             (unsigned long long)holdings.messages);
    if (holdings.messages) conflict(a, reason);
    else if (holdings.unknown || cluster_level(h) < LEVEL_OLDEST_PEER) not_now(a, "this node is still starting");
    else return true;
    return false;
}

/* Returns true if the cluster at `address` would admit this node. Replies otherwise. */
static bool is_welcome(struct http *h, const char *address, struct answer *a)
{
    struct err err;
    if (!*h->params.config->cluster_listen || !node_settings(h->params.node)->secret_size) {
        conflict(a, "this node does not listen for other nodes; on all nodes, set RABBITMQ_ERLANG_COOKIE, or set "
                    "cluster.listen and cluster.secret_file, and restart them; see docs/operate/membership.md");
        return false;
    }
    int code = h->params.join_check(node_settings(h->params.node), address, &err);
    if (code == ERR_NOT_FOUND) answer_error(a, 502, "bad_gateway", err.text);
    /* For a moment after a crash, this node's former self still counts as running. */
    else if (code == ERR_BUSY || code == ERR_EXISTS) not_now(a, err.text);
    else if (code) conflict(a, err.text);
    return !code;
}

static bool has_member_named(struct http *h, struct slice name)
{
    struct members members;
    bool found = false;
    members_open(h, &members);
    for (unsigned i = 0; i < NODE_IDS; i++) found |= members.names[i] && slice_is(name, members.names[i]);
    members_close(&members);
    return found;
}

static void join_again(struct request *r, const struct standing *standing, struct answer *a)
{
    if (!standing->informed) {
        not_now(a, "this node is a member of a cluster, but does not reach a majority of its nodes");
    } else if (standing->leaving || !has_member_named(r->http, body_text(r, "name", ""))) {
        conflict(a, "this node is a member of another cluster, or is leaving its cluster; run warrenctl reset first");
    } else {
        node_note_join(r->http->params.node);
        answer_json(a, json_pack("{s:b}", "already_member", true));
    }
}

/* A standby or a restored cluster may have definitions, or messages that no count shows yet. */
static void refuse_site(uint8_t role, struct answer *a)
{
    char reason[256];
    snprintf(reason, sizeof reason,
             "this node's cluster has the role %s (see warrenctl standby status), and joining another cluster would "
             "discard its state; to do that, run warrenctl reset first",
             site_role_name(role));
    conflict(a, reason);
}

static bool is_address(struct slice text)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%";
    for (size_t i = 0; i < text.size; i++)
        if (!memchr(letters, text.data[i], sizeof letters - 1)) return false;
    return text.size && text.size < NODE_ADDRESS_SIZE && memchr(text.data, ':', text.size);
}

void api_node_join(struct request *r, struct answer *a)
{
    struct node *n = r->http->params.node;
    struct slice address = body_text(r, "address", "");
    struct node_restart request = {.mode = NODE_START_JOINED, .resets = !node_is_blank(n)};
    if (!is_address(address)) {
        answer_bad(a, "address must be the host:port on which a member of the cluster listens for other nodes");
        return;
    }
    memcpy(request.join_address, address.data, address.size);
    struct standing standing = standing_of(r->http);
    if (standing.removed) {
        conflict(a, was_removed);
    } else if (standing.has_others) {
        join_again(r, &standing, a);
    } else if (standing.role != SITE_ALONE) {
        refuse_site(standing.role, a);
    } else if (is_welcome(r->http, request.join_address, a) && (node_is_blank(n) || is_empty(r->http, a))) {
        if (!node_suspended_any(n)) conflict(a, still_serving);
        else if (standing_of(r->http).has_others) not_now(a, "another node has just joined this node");
        else if (restart(n, &request, a)) this_node_audit(r, "join address=%s", request.join_address);
    }
}

/* --- start_app --- */

void app_start_blank_node(struct request *r, struct answer *a)
{
    struct node *n = r->http->params.node;
    bool rejoins = r->http->params.config->cluster_rejoin_after_removal;
    if (node_settings(n)->start_mode == NODE_START_REMOVED && !rejoins) conflict(a, was_removed);
    else if (restart(n, &(struct node_restart){.mode = NODE_START_NORMAL}, a)) this_node_audit(r, "listeners resumed");
}
