/* Replaces a node that stays down (cluster.replace_failed_after_ms), in two steps.
 *
 * 1. The plan moves the node's replicas to other nodes. The node remains a voter of each group until its successor has
 *    caught up, so its data is still of use if it returns.
 * 2. When no queue group counts on the node any more, it is removed. Otherwise it would keep its vote in the meta group.
 *
 * Only the meta group's leader measures how long a node has been down, and each new leader starts from zero. */
#include "base/check.h"
#include "node/cluster/control/control_internal.h"
#include "node/system/logger/logger.h"
#include "router/cluster_settings.h"
#include "router/custody.h"

enum {
    FAILED_STEP_MAX_MS = 1000, /* of a longer pause between two checks, only this much counts as observed */
    FAILED_NODES_LEFT_MIN = 3, /* fewer nodes could not tolerate another failure */
};

enum obstacle { OBSTACLE_NONE, OBSTACLE_NODES, OBSTACLE_MAJORITY, OBSTACLE_TARGET };

static const char *const obstacles[] = {
    [OBSTACLE_NODES] = "too few nodes are running; add a node",
    [OBSTACLE_MAJORITY] =
        "a Raft group has no majority without this node; start the missing nodes, or remove this node "
        "with warrenctl forget_cluster_node",
    [OBSTACLE_TARGET] = "no running node is free to take one of its replicas; add a node",
};

static uint64_t bit(unsigned node)
{
    CHECK(node < MEMBERS_MAX);
    return UINT64_C(1) << node;
}

static uint64_t placed_nodes(const struct placed *placed)
{
    uint64_t nodes = 0;
    for (uint32_t i = 0; i < placed->count; i++) nodes |= bit(placed->nodes[i]);
    return nodes;
}

/* The members on which replicas belong. */
static uint64_t counting_members(const struct topology *t)
{
    uint64_t nodes = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (member_counts(topology_member(t, node)) && !topology_member(t, node)->witness) nodes |= bit(node);
    return nodes;
}

/* A node is not down while any group's leader reaches it, even if this node does not. */
static uint64_t reached_by_anyone(const struct broker *b, const struct report *reports)
{
    uint64_t nodes = control_connected_nodes(b);
    for (uint32_t group = 0; group < b->params.group_count; group++)
        if (report_is_fresh(b, &reports[group])) nodes |= reports[group].connected;
    return nodes;
}

static bool has_majority_without(const struct broker *b, const struct report *r, uint8_t node)
{
    uint32_t voters = 0, connected = 0;
    if (!report_is_fresh(b, r)) return false;
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->members[i].role != GROUP_VOTER) continue;
        voters++;
        connected += r->members[i].node != node && (r->connected >> (r->members[i].node % MEMBERS_MAX) & 1);
    }
    return connected > voters / 2;
}

/* A group without queues counts too, because it may still hold the dead letters of a deleted queue. */
bool reports_have_majority_without(struct broker *b, const struct report *reports, uint8_t node)
{
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        if (!topology_group_is_there(b->params.topology, group) || control_group_is_abandoned(b, group)) continue;
        if (!has_majority_without(b, &reports[group], node)) return false;
    }
    return true;
}

static enum obstacle find_obstacle(struct broker *b, const struct report *reports, uint8_t node)
{
    const struct topology *t = b->params.topology;
    uint32_t running = (uint32_t)__builtin_popcountll(counting_members(t) & control_connected_nodes(b));
    if (running < FAILED_NODES_LEFT_MIN || running < topology_usual_replicas(t)) return OBSTACLE_NODES;
    return reports_have_majority_without(b, reports, node) ? OBSTACLE_NONE : OBSTACLE_MAJORITY;
}

/* Without a free node the plan would drop the replica instead of moving it. */
static bool has_free_node(const struct broker *b, uint32_t group)
{
    const struct topology *t = b->params.topology;
    uint64_t placed = placed_nodes(topology_placed(t, group));
    uint64_t allowed = counting_members(t) & ~topology_order(t, group)->without;
    bool plan_has_other_work = placed & ~allowed; /* It may use up the free node. */
    return !plan_has_other_work && (allowed & control_connected_nodes(b) & ~placed);
}

/* Returns true if no queue group counts on the node. Call it only if every group's report is fresh. */
static bool holds_nothing(struct broker *b, const struct report *reports, uint8_t node, enum obstacle *obstacle)
{
    const struct topology *t = b->params.topology;
    bool holds = false;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        if (!topology_group_is_there(t, group) || control_group_is_abandoned(b, group)) continue;
        bool placed = placed_nodes(topology_placed(t, group)) & bit(node);
        if (placed && !has_free_node(b, group)) *obstacle = OBSTACLE_TARGET;
        holds |= (custody_nodes(t, group) & bit(node)) || reports[group].changing ||
                 report_has_member(&reports[group], node);
    }
    return !holds;
}

static void replace(struct broker *b, struct failed_nodes *f, const struct report *reports, uint8_t node)
{
    const char *name = topology_member(b->params.topology, node)->name;
    enum obstacle obstacle = find_obstacle(b, reports, node);
    if (!obstacle) {
        if (!(f->announced & bit(node)))
            broker_note(b, LOG_WARN,
                        "member replacing node=%u name=%s down_ms=%llu action=\"the replicas of this failed node are "
                        "rebuilt on the other nodes\"",
                        node, name, (unsigned long long)f->down_ms[node]);
        f->announced |= bit(node);
        f->vacated |= bit(node);
        if (holds_nothing(b, reports, node, &obstacle)) {
            f->removing |= bit(node);
            control_propose_removal(b, node);
        }
    }
    if (obstacle && obstacle != f->obstacle[node])
        broker_note(b, LOG_WARN, "member not_replaced node=%u name=%s reason=\"%s\"", node, name, obstacles[obstacle]);
    f->obstacle[node] = (uint8_t)obstacle;
}

static void note_removal(struct broker *b, struct failed_nodes *f, uint8_t node)
{
    const struct member *member = topology_member(b->params.topology, node);
    if (!(f->removing & bit(node))) return;
    if (member->state != MEMBER_GONE) {
        enum obstacle ignored = OBSTACLE_NONE;
        if (holds_nothing(b, control_reports(b), node, &ignored)) control_propose_removal(b, node);
        else f->removing &= ~bit(node);
        return;
    }
    f->removing &= ~bit(node);
    broker_note(
        b, LOG_WARN,
        "member removed_after_failure node=%u name=%s action=\"this failed node was removed from the cluster; reset it "
        "before it joins again\"",
        node, member->name);
}

void failed_nodes_check(struct broker *b, struct failed_nodes *f, const struct report *reports)
{
    const struct topology *t = b->params.topology;
    uint64_t after_ms = cluster_setting_number(t, SETTING_REPLACE_FAILED_AFTER, 0);
    CHECK(control_is_here(b));
    if (!after_ms) failed_nodes_forget(b, f);
    if (!after_ms || topology_awaits_upgrade(t)) return;
    uint64_t step_ms = f->checked_ms ? b->now_ms - f->checked_ms : 0, reached = reached_by_anyone(b, reports);
    f->checked_ms = b->now_ms;
    f->vacated = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        note_removal(b, f, node);
        /* A drained node is down on purpose, and the replicas of a leaving node move anyway. No server can take the
         * place of a witness. */
        if (topology_member(t, node)->state != MEMBER_IN || (reached & bit(node)) || broker_is_witness(b, node)) {
            f->down_ms[node] = 0;
            f->obstacle[node] = OBSTACLE_NONE;
            f->announced &= ~bit(node);
            continue;
        }
        f->down_ms[node] += step_ms < FAILED_STEP_MAX_MS ? step_ms : FAILED_STEP_MAX_MS;
        if (f->down_ms[node] >= after_ms && !(f->removing & bit(node))) replace(b, f, reports, node);
    }
}

/* A removal often moves the meta group's leadership before the next check could log it. */
void failed_nodes_forget(struct broker *b, struct failed_nodes *f)
{
    for (unsigned node = 1; f->removing && node < MEMBERS_MAX; node++)
        if (topology_member(b->params.topology, node)->state == MEMBER_GONE) note_removal(b, f, node);
    *f = (struct failed_nodes){0};
}

uint64_t failed_nodes_to_vacate(const struct broker *b, const struct failed_nodes *f, uint32_t group)
{
    uint64_t failed = f->vacated & placed_nodes(topology_placed(b->params.topology, group));
    if (!group || !failed || !has_free_node(b, group)) return 0;
    return failed & -failed; /* One at a time, because only one free node is certain. */
}
