/* /api/cluster/recovery: what the reachable nodes have of each Raft group, and the forced recovery of groups that have lost
 * their majority. The caller only names the lost nodes. This node chooses the survivors, so that no request can force an
 * older replica, or the same group on two nodes. */
#include "node/http/api/recovery.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/state/peers.h"
#include "node/runtime/recovery/plan.h"
#include "node/runtime/recovery/probe.h"
#include "node/runtime/recovery/survey.h"
#include "node/runtime/shard/member_files.h"
#include "router/members.h"

static bool is_in_state(const json_t *o, const char *state)
{
    return slice_is(slice_json(json_object_get(o, "state")), state);
}

static json_t *cluster_id(const struct node_settings *settings)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    member_files_read_roster(settings, roster, NULL);
    json_t *id = roster->cluster ? json_sprintf("%llu", (unsigned long long)roster->cluster) : json_null();
    mem_free(roster);
    return id;
}

static json_t *retired_replicas(const json_t *surveys)
{
    json_t *list = json_array();
    for (size_t i = 0; i < json_array_size(surveys); i++) {
        const json_t *survey = json_array_get(surveys, i);
        json_t *names = json_object_get(survey, "retired");
        if (json_array_size(names))
            json_array_append_new(list,
                                  json_pack("{s:i, s:O}", "node", (int)json_get_u64(survey, "node"), "names", names));
    }
    return list;
}

static json_t *make_plan(struct http *h)
{
    struct node *n = h->params.node;
    json_t *topology = survey_topology(n), *surveys = peers_ask(h->peers, "survey");
    json_array_append_new(surveys, survey_node(n));
    json_t *plan = recovery_plan(topology, surveys, node_settings(n)->placement.group_count);
    json_put(plan, "node", json_integer(node_settings(n)->node));
    json_put(plan, "allow_degraded", json_boolean(!node_settings(n)->forbids_degraded));
    json_put(plan, "cluster", cluster_id(node_settings(n)));
    json_put(plan, "retired", retired_replicas(surveys));
    json_decref(surveys);
    json_decref(topology);
    return plan;
}

void api_recovery_get(struct request *r, struct answer *a)
{
    json_t *plan = make_plan(r->http);
    if (request_flag(r, "probe")) probe_unreachable_members(r->http->params.node, json_object_get(plan, "members"));
    answer_json(a, plan);
}

/* --- forcing --- */

json_t *recovery_force_here(struct http *h, struct slice question)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct node_restart restart = {.mode = NODE_START_NORMAL};
    json_t *orders = json_loadb((const char *)question.data, question.size, 0, NULL);
    bool is_chosen = false;
    for (size_t i = 0; i < json_array_size(orders); i++) {
        int group = (int)json_get_u64(json_array_get(orders, i), "group");
        if ((int)json_get_u64(json_array_get(orders, i), "node") != settings->node || group < 0 ||
            group >= NODE_GROUPS_MAX)
            continue;
        restart.forced_groups[group / 64] |= UINT64_C(1) << group % 64;
        is_chosen = true;
    }
    json_decref(orders);
    return json_boolean(is_chosen && !settings->witness && node_request_restart(h->params.node, &restart));
}

/* Returns a new text, or NULL if the plan may be carried out without the nodes in `lost`. */
static json_t *find_obstacle(const json_t *plan, uint64_t lost)
{
    const json_t *members = json_object_get(plan, "members"), *groups = json_object_get(plan, "groups");
    if (!json_array_size(members))
        return json_string("this node does not know the cluster's members; use another node");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        int id = (int)json_get_u64(member, "id");
        if (is_in_state(member, "silent"))
            return json_sprintf("node %d is connected, but has not described its replicas; try again", id);
        if (is_in_state(member, "running") && lost >> id & 1)
            return json_sprintf("node %d is running, so it is not lost", id);
        if (is_in_state(member, "unreachable") && !(lost >> id & 1))
            return json_sprintf("node %d is unreachable and may have newer data; start it, or name it as lost", id);
    }
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *group = json_array_get(groups, i);
        if (!(int)json_get_u64(group, "group") && is_in_state(group, "electing"))
            return json_string("the meta group may still have a majority; try again when its election has ended");
        if (!(int)json_get_u64(group, "group") && is_in_state(group, "lost"))
            return json_string("no reachable server has a usable replica of the meta group");
        if (json_is_true(json_object_get(group, "awaits_repair")))
            return json_sprintf(
                "the newest replica of Raft group %d, on node %d, is damaged, and another node has good "
                "copies; try again when it has been repaired",
                (int)json_get_u64(group, "group"), (int)json_get_u64(group, "survivor"));
    }
    return NULL;
}

static json_t *orders_of(const json_t *plan)
{
    const json_t *groups = json_object_get(plan, "groups");
    json_t *orders = json_array();
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *group = json_array_get(groups, i);
        if (is_in_state(group, "no_majority"))
            json_array_append_new(orders, json_pack("{s:i, s:i}", "group", (int)json_get_u64(group, "group"), "node",
                                                    (int)json_get_u64(group, "survivor")));
    }
    return orders;
}

/* This node comes last, because it cannot reach the others while it restarts. */
static void send_orders(struct http *h, const json_t *orders)
{
    static const char word[] = "force groups\n";
    char *text = json_dumps(orders, JSON_COMPACT);
    struct buf question = {0};
    buf_printf(&question, "%s%s", word, text);
    buf_put_u8(&question, 0);
    json_decref(peers_ask(h->peers, (const char *)question.data));
    json_decref(recovery_force_here(h, slice_str(text)));
    buf_close(&question);
    free(text);
}

void api_recovery_post(struct request *r, struct answer *a)
{
    const json_t *named = json_object_get(r->body, "lost_nodes");
    uint64_t lost = recovery_node_set(named);
    if (!json_is_array(named) || lost & 1) {
        answer_bad(a, "lost_nodes must be a list of node IDs");
        return;
    }
    json_t *plan = make_plan(r->http), *obstacle = find_obstacle(plan, lost), *orders = orders_of(plan);
    if (obstacle) {
        answer_error(a, 409, "conflict", json_string_value(obstacle));
    } else if (!r->trusted && !is_in_state(json_array_get(json_object_get(plan, "groups"), 0), "working")) {
        /* Behind a partition, a user whom the majority has deleted could otherwise replace the majority's data. */
        answer_error(a, 503, "no_majority",
                     "this node has no majority, so it cannot know the current users. Run the command as root on its "
                     "machine, without --username");
    } else {
        if (json_array_size(orders)) {
            this_node_audit(r, "force_lost_majority groups=%zu", json_array_size(orders));
            send_orders(r->http, orders);
            a->status = 202;
        }
        answer_json(a, json_pack("{s:O}", "forced", orders));
    }
    json_decref(orders);
    json_decref(obstacle);
    json_decref(plan);
}
