#include "node/http/api/placement.h"

#include <stdio.h>

#include "base/mem.h"
#include "base/u64.h"
#include "node/cluster/control/moves.h"
#include "node/cluster/control/usage.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/peers.h"
#include "router/members.h"

enum {
    FORECAST_MAX = 256, /* changes that are listed */
    MOVE_STEPS_S = 2,   /* for adding, promoting and removing a replica, however small */
};

/* The forecast can take long, so it works on a copy, outside the shard's thread. */
struct placement_view {
    json_t *report; /* NULL if this node does not lead the meta group */
    bool has_plan;
    struct placement_plan plan;
    struct move_status *running; /* by group */
    uint64_t rate;
};

static json_t *figure(bool is_known, uint64_t value)
{
    return is_known ? json_number(value) : json_null();
}

static json_t *group_json(struct broker *b, uint32_t group)
{
    const struct placed *placed = topology_placed(broker_topology(b), group);
    struct group_usage usage = broker_group_usage(b, group);
    json_t *nodes = json_array();
    for (uint32_t i = 0; i < placed->count; i++) json_array_append_new(nodes, json_integer(placed->nodes[i]));
    return json_pack("{s:i, s:i, s:o, s:o, s:o, s:o, s:o}", "group", (int)group, "leader", (int)broker_leader(b, group),
                     "placement", nodes, "queues", json_number(topology_group_queues(broker_topology(b), group)),
                     "bytes", figure(usage.is_known, usage.bytes), "write_rate",
                     figure(usage.is_known, usage.recent.write), "read_rate", figure(usage.is_known, usage.recent.read));
}

static json_t *node_json(struct broker *b, uint8_t node)
{
    const struct member *member = topology_member(broker_topology(b), node);
    struct node_usage own = broker_node_usage(b, node);
    uint64_t bytes = 0, write_rate = 0, led_rate = 0;
    int replicas = 0, leaders = 0;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct placed *placed = topology_placed(broker_topology(b), group);
        struct group_usage usage = broker_group_usage(b, group);
        bool leads = broker_leader(b, group) == node;
        if (!leads && !memchr(placed->nodes, node, placed->count)) continue;
        replicas++;
        leaders += leads;
        bytes += usage.bytes;
        write_rate += usage.recent.write;
        led_rate += leads ? usage.recent.write + usage.recent.read : 0;
    }
    return json_pack("{s:i, s:o, s:o, s:i, s:i, s:o, s:o, s:o, s:o, s:o}", "id", node, "name",
                     json_slice(slice_str(member->name)), "zone", json_slice(slice_str(member->zone)), "replicas",
                     replicas, "leaders", leaders, "cores", figure(own.is_known, own.cores), "bytes",
                     figure(own.is_known, bytes), "capacity", figure(own.is_known, own.capacity_bytes), "write_rate",
                     figure(own.is_known, write_rate), "led_rate", figure(own.is_known, led_rate));
}

static void take_view(struct shard *s, void *arg)
{
    struct placement_view *view = arg;
    struct broker *b = shard_broker(s);
    if (broker_leader(b, 0) != b->params.node) return;
    json_t *groups = json_array(), *nodes = json_array();
    for (uint32_t group = 1; group < b->params.group_count; group++)
        if (topology_group_is_there(broker_topology(b), group)) json_array_append_new(groups, group_json(b, group));
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (member_is_current(topology_member(broker_topology(b), node)) && !broker_is_witness(b, node))
            json_array_append_new(nodes, node_json(b, node));
    view->report = json_pack("{s:o, s:o}", "groups", groups, "nodes", nodes);
    view->has_plan = broker_copy_plan(b, &view->plan);
    if (!view->has_plan) return;
    view->rate = broker_move_rate(b);
    view->running = mem_zalloc(b->params.group_count * sizeof *view->running);
    for (uint32_t group = 1; group < b->params.group_count; group++) view->running[group] = broker_move_status(b, group);
}

/* --- the moves --- */

static json_t *first_node(uint64_t nodes)
{
    return nodes ? json_integer(__builtin_ctzll(nodes)) : json_null();
}

static json_t *move_json(uint32_t group, const char *kind, enum plan_reason reason, uint64_t from, uint64_t to)
{
    return json_pack("{s:i, s:s, s:s, s:s, s:o, s:o, s:i, s:i}", "group", (int)group, "kind", kind, "state", "planned",
                     "reason", placement_reason_name(reason), "from", first_node(from), "to", first_node(to),
                     "bytes", 0, "seconds", 1);
}

static json_t *copy_json(const struct placement_view *view, uint32_t group, struct move_status status, uint64_t from,
                         uint64_t to)
{
    json_t *move = move_json(group, "replica", status.reason, from, to);
    uint64_t bytes = to ? view->plan.facts[group].bytes : 0;
    bytes -= u64_min(bytes, status.received_bytes);
    json_put(move, "bytes", json_number(bytes));
    json_put(move, "seconds", json_number(MOVE_STEPS_S + (bytes / view->rate)));
    return move;
}

/* The forecast takes these moves to be complete. */
static void list_running(struct placement_view *view, json_t *moves)
{
    for (uint32_t group = 1; group < view->plan.group_count; group++) {
        struct group_facts *facts = &view->plan.facts[group];
        while (facts->incoming) {
            json_t *move = copy_json(view, group, view->running[group], facts->outgoing, facts->incoming);
            json_put(move, "state", json_string(facts->is_stalled ? "stalled" : "running"));
            json_array_append_new(moves, move);
            facts->incoming &= facts->incoming - 1;
            facts->outgoing &= facts->outgoing - 1;
        }
        facts->outgoing = 0;
    }
}

static void list_planned(struct placement_view *view, json_t *moves)
{
    struct placement_plan *plan = &view->plan;
    struct placement_change change;
    for (unsigned i = 0; i < FORECAST_MAX && placement_next_change(plan, &change); i++) {
        struct group_placement *now = &plan->groups[change.group];
        uint64_t from = placement_nodes(now), to = placement_nodes(&change.to);
        struct move_status status = {.reason = change.reason};
        if (from == to)
            json_array_append_new(moves, move_json(change.group, "leader", change.reason,
                                                   UINT64_C(1) << placement_leader(plan, now),
                                                   UINT64_C(1) << placement_leader(plan, &change.to)));
        else if (change.group && from)
            json_array_append_new(moves, copy_json(view, change.group, status, from & ~to, to & ~from));
        *now = change.to;
    }
}

static void add_moves(struct placement_view *view)
{
    json_t *moves = json_array(), *nodes = json_object_get(view->report, "nodes");
    uint64_t sum = 0, longest = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        uint8_t id = (uint8_t)json_integer_value(json_object_get(node, "id"));
        json_put(node, "leave_shortage", json_number(view->plan.eligible[id] ? placement_removal_shortage(&view->plan, id) : 0));
    }
    list_running(view, moves);
    list_planned(view, moves);
    for (size_t i = 0; i < json_array_size(moves); i++) {
        uint64_t seconds = (uint64_t)json_integer_value(json_object_get(json_array_get(moves, i), "seconds"));
        sum += seconds;
        longest = u64_max(longest, seconds);
    }
    json_put(view->report, "moves", moves);
    json_put(view->report, "seconds", json_number(u64_max(longest, sum / MOVES_MAX)));
}

/* --- the report --- */

json_t *placement_report_here(struct http *h)
{
    struct placement_view view = {0};
    shard_call_any(node_shard(h->params.node, 0), take_view, &view);
    if (!view.has_plan) return view.report;
    add_moves(&view);
    placement_plan_close(&view.plan);
    mem_free(view.running);
    return view.report;
}

json_t *placement_report(struct http *h)
{
    json_t *report = placement_report_here(h);
    if (report) return report;
    json_t *replies = peers_ask(h->peers, "placement");
    for (size_t i = 0; i < json_array_size(replies) && !report; i++)
        if (json_object_get(json_array_get(replies, i), "groups")) report = json_incref(json_array_get(replies, i));
    json_decref(replies);
    return report;
}

bool placement_forbids_leaving(struct http *h, uint8_t node, char *reason, size_t size)
{
    json_t *report = placement_report(h), *nodes = json_object_get(report, "nodes");
    uint64_t shortage = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++)
        if (json_integer_value(json_object_get(json_array_get(nodes, i), "id")) == node)
            shortage = (uint64_t)json_integer_value(json_object_get(json_array_get(nodes, i), "leave_shortage"));
    json_decref(report);
    snprintf(reason, size,
             "node %u cannot leave, because the other nodes lack at least %llu MiB of disk space for its replicas; free "
             "space, drain queues or add a node first (see warrenctl placement show)",
             node, (unsigned long long)(shortage >> 20) + 1);
    return shortage > 0;
}

void api_placement_get(struct request *r, struct answer *a)
{
    json_t *report = placement_report(r->http);
    if (report) answer_json(a, report);
    else
        answer_error(a, 503, "service_unavailable",
                     "the leader of the meta group does not reply; try again later");
}
