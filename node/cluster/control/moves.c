/* Feeds the planner, starts the changes that it returns, and watches their progress. membership.c takes the single steps.
 *
 * Nothing here is stored. A new leader of the meta group finds the open moves in the groups' reports. */
#include "node/cluster/control/moves.h"

#include "base/check.h"
#include "base/u64.h"
#include "node/cluster/control/control_internal.h"
#include "node/queue/port/alarms.h"
#include "node/system/logger/logger.h"
#include "replication/store/transfer.h"
#include "router/recreation.h"

enum {
    PROPOSAL_MS = 500, /* The topology shows a change after this time, or it is planned again. */
    GUESSED_RATE = 32 << 20,
    RATE_SAMPLES = 8, /* that are averaged */
};

struct copy_progress {
    uint64_t received_bytes, index, grown_ms;
};

struct move {
    enum plan_reason reason;
    bool is_open;
    uint64_t nodes, configuration; /* as last seen */
    uint64_t progress_ms;
    struct copy_progress copies[PLACED_MAX]; /* by position in the placement */
    uint64_t failed, left, forget_ms;        /* See struct group_facts. */
};

void moves_open(struct moves *m, uint32_t group_count)
{
    *m = (struct moves){.groups = mem_zalloc(group_count * sizeof *m->groups)};
}

void moves_close(struct moves *m)
{
    mem_free(m->groups);
}

void moves_forget(struct broker *b)
{
    struct moves *m = control_moves(b);
    if (m->plan) memset(m->groups, 0, b->params.group_count * sizeof *m->groups);
    *m = (struct moves){.groups = m->groups};
}

/* --- progress --- */

static uint64_t placed_nodes(const struct placed *placed)
{
    uint64_t nodes = 0;
    for (uint32_t i = 0; i < placed->count; i++) nodes |= UINT64_C(1) << (placed->nodes[i] % MEMBERS_MAX);
    return nodes;
}

void moves_take_progress(struct broker *b, const struct mail *mail)
{
    struct moves *m = control_moves(b);
    const struct placed *placed = topology_placed(b->params.topology, mail->group);
    const uint8_t *node = memchr(placed->nodes, mail->node, placed->count);
    if (!m->plan || !node) return;
    struct move *move = &m->groups[mail->group];
    struct copy_progress *copy = &move->copies[node - placed->nodes];
    bool has_grown = mail->copy.received_bytes > copy->received_bytes;
    if (has_grown || mail->copy.index > copy->index) move->progress_ms = b->now_ms;
    if (has_grown && copy->received_bytes && b->now_ms > copy->grown_ms) {
        uint64_t rate = (mail->copy.received_bytes - copy->received_bytes) * 1000 / (b->now_ms - copy->grown_ms);
        m->rate = m->rate ? ((m->rate * (RATE_SAMPLES - 1)) + rate) / RATE_SAMPLES : rate;
    }
    *copy = (struct copy_progress){mail->copy.received_bytes, mail->copy.index, has_grown ? b->now_ms : copy->grown_ms};
}

/* A low cluster.transfer_rate leaves long pauses between two ranges of a checkpoint. */
static bool is_stalled(const struct broker *b, const struct move *move)
{
    uint64_t rate = b->params.membership->transfer_rate;
    uint64_t range_ms = rate ? TRANSFER_READ_SIZE * UINT64_C(1000) / rate : 0;
    return b->now_ms >= move->progress_ms + control_scaled_ms(b, MOVE_STALL_MS) + range_ms;
}

void moves_note(struct broker *b, uint32_t group, bool is_open)
{
    struct move *move = &control_moves(b)->groups[group];
    const struct report *r = &control_reports(b)[group];
    uint64_t nodes = placed_nodes(topology_placed(b->params.topology, group));
    if (!move->is_open || nodes != move->nodes || r->configuration != move->configuration || !report_is_fresh(b, r))
        move->progress_ms = b->now_ms;
    if (nodes != move->nodes) memset(move->copies, 0, sizeof move->copies);
    if (move->is_open && !is_open) move->reason = PLAN_NO_CHANGE;
    move->is_open = is_open;
    move->nodes = nodes;
    move->configuration = r->configuration;
}

/* --- the planner's input --- */

static struct group_facts facts_of(struct broker *b, uint32_t group, uint64_t connected)
{
    struct move *move = &control_moves(b)->groups[group];
    const struct report *r = &control_reports(b)[group];
    struct group_usage usage = broker_group_usage(b, group);
    if (b->now_ms >= move->forget_ms) move->failed = move->left = 0;
    move->failed &= connected; /* A node that returns gets another chance. */
    struct group_facts facts = {.bytes = usage.bytes,
                                .rate = usage.steady.write,
                                .read_rate = usage.steady.read,
                                .least_bytes = usage.is_shrinking ? 0 : usage.file_bytes,
                                .failed = move->failed,
                                .left = move->left};
    uint64_t voters = 0;
    if (!report_is_fresh(b, r)) return facts;
    for (uint32_t i = 0; i < r->count; i++)
        if (r->members[i].role == GROUP_VOTER) voters |= UINT64_C(1) << (r->members[i].node % MEMBERS_MAX);
    facts.incoming = move->nodes & ~voters;
    facts.outgoing = voters & ~move->nodes & ~b->witnesses;
    facts.is_stalled = move->is_open && is_stalled(b, move);
    return facts;
}

/* While a node is down or drained, the others carry its load, and the figures say little about the time after it. */
static void add_figures(struct broker *b, struct placement_plan *plan)
{
    enum { LASTING_ALARM_MS = 60000 };
    uint64_t connected = control_connected_nodes(b);
    bool has_level = topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_3;
    plan->scale_down = b->params.membership->scale_down;
    plan->keeps_load = false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        struct node_usage usage = broker_node_usage(b, node);
        plan->cores[node] = usage.cores;
        plan->capacity[node] = usage.capacity_bytes;
        plan->is_short[node] = has_level && alarms_duration_ms(b, node) >= control_scaled_ms(b, LASTING_ALARM_MS);
        bool is_in_service = plan->here[node] && topology_member(b->params.topology, node)->state == MEMBER_IN;
        plan->keeps_load |= plan->eligible[node] && (!is_in_service || alarms_node_is_aside(b, node));
    }
    for (uint32_t group = 1; group < plan->group_count; group++) plan->facts[group] = facts_of(b, group, connected);
}

/* After a start of the whole cluster, the sizes are known within a second, and steady rates later. */
static bool has_figures_for(const struct broker *b, const struct placement_plan *plan, enum plan_reason reason)
{
    if (reason < PLAN_ZONE) return true;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (plan->eligible[node] && plan->here[node] && !plan->cores[node]) return false;
    for (uint32_t group = 1; group < plan->group_count; group++) {
        struct group_usage usage = broker_group_usage(b, group);
        bool suffices = reason == PLAN_LOAD ? usage.is_steady : usage.is_known;
        if (!suffices && report_is_fresh(b, &control_reports(b)[group])) return false;
    }
    return true;
}

/* --- starting a change --- */

/* A member that is gone has a place there, so nothing happens before the plan gives that place to another. */
static bool waits_for_plan(const struct topology *t, uint32_t group)
{
    const struct placed *placed = topology_placed(t, group);
    for (uint32_t i = 0; i < placed->count; i++)
        if (topology_member(t, placed->nodes[i])->state == MEMBER_GONE) return true;
    return false;
}

/* A group without a leader or progress copies nothing, perhaps for ever, so it must not keep the others waiting. */
static bool must_wait(const struct broker *b, const struct placement_plan *plan, enum plan_reason reason)
{
    uint32_t running = 0;
    for (uint32_t group = 1; group < plan->group_count && reason >= PLAN_LOST; group++) {
        const struct move *move = &control_moves(b)->groups[group];
        if (!plan->facts[group].incoming || plan->facts[group].is_stalled || waits_for_plan(b->params.topology, group))
            continue;
        running += (move->reason ? move->reason : PLAN_LEAVING) <= reason;
    }
    return running >= MOVES_MAX;
}

static void remember(struct broker *b, const struct placement_plan *plan, const struct placement_change *change)
{
    struct move *move = &control_moves(b)->groups[change->group];
    uint64_t dropped = placement_nodes(&plan->groups[change->group]) & ~placement_nodes(&change->to);
    if (placement_nodes(&change->to) == placement_nodes(&plan->groups[change->group])) return;
    if (change->reason != PLAN_STALLED && (!move->is_open || !move->reason || change->reason < move->reason))
        move->reason = change->reason;
    if (change->reason != PLAN_STALLED && change->reason != PLAN_LOAD) return;
    *(change->reason == PLAN_LOAD ? &move->left : &move->failed) |= dropped;
    move->forget_ms = b->now_ms + control_scaled_ms(b, MOVE_MEMORY_MS);
}

static unsigned first_node(uint64_t nodes)
{
    return nodes ? (unsigned)__builtin_ctzll(nodes) : 0;
}

static void log_change(struct broker *b, const struct placement_plan *plan, const struct placement_change *change)
{
    uint64_t before = placement_nodes(&plan->groups[change->group]), after = placement_nodes(&change->to);
    if (change->reason == PLAN_STALLED)
        broker_note(b, LOG_WARN,
                    "placement move_cancelled group=%u node=%u action=\"the new replica made no progress; check that "
                    "node's disk and connections\"",
                    change->group, first_node(before & ~after));
    else if (change->reason > PLAN_STALLED)
        broker_note(b, LOG_INFO, "placement changes group=%u from=%u to=%u leader=%u reason=%s", change->group,
                    first_node(before & ~after), first_node(after & ~before), placement_leader(plan, &change->to),
                    placement_reason_name(change->reason));
}

static void propose(struct broker *b, const struct placement_change *change)
{
    struct moves *m = control_moves(b);
    struct placed placed = {.count = change->to.count};
    memcpy(placed.nodes, change->to.nodes, sizeof placed.nodes);
    struct topology_command c = members_place_command(change->group, &placed);
    c.connection = recreation_of(b->params.topology, change->group).generation;
    question_housekeeping(b, &c);
    m->proposed_ms = b->now_ms;
    m->new_group = change->reason == PLAN_NEW_GROUP ? change->group : 0;
}

/* Clients wait for a new group, so it waits only for its own proposal. */
static bool awaits_proposal(const struct broker *b, const struct placement_change *change)
{
    const struct moves *m = control_moves(b);
    if (change->reason == PLAN_NEW_GROUP && change->group != m->new_group) return false;
    return m->proposed_ms && b->now_ms < m->proposed_ms + PROPOSAL_MS;
}

/* Busy leaders move first, one in each round. Whoever waits for the replicas must not take that time for the end. */
static bool has_replica_move_after_leaders(const struct placement_plan *plan)
{
    struct placement_plan later = *plan;
    struct placement_change change;
    later.keeps_busy_leaders = true;
    return placement_next_change(&later, &change) && placement_nodes(&change.to) != placement_nodes(&plan->groups[change.group]);
}

bool moves_plan(struct broker *b, struct placement_plan *plan)
{
    struct placement_change change;
    CHECK(control_is_here(b));
    add_figures(b, plan);
    /* Waiting for steady rates must not keep a cluster unsettled whose replicas are where they belong. */
    plan->keeps_busy_leaders = !has_figures_for(b, plan, PLAN_LOAD);
    control_moves(b)->plan = plan;
    bool has_change = placement_next_change(plan, &change);
    bool awaits_figures = has_change && !has_figures_for(b, plan, change.reason);
    control_moves(b)->has_deferred_move = awaits_figures || (change.reason == PLAN_LOAD && has_replica_move_after_leaders(plan));
    if (awaits_proposal(b, &change)) return false;
    if (!has_change) return true;
    if (awaits_figures || must_wait(b, plan, change.reason)) return false;
    if (change.reason == PLAN_NEW_GROUP) {
        /* The lost nodes may have founded this generation of the group. The record of the recovery begins the next one. */
        if (b->awaits_recovery && b->awaits_recovery(b->standby)) return false;
        wanted_complete_founders(b, plan, &change);
    }
    remember(b, plan, &change);
    log_change(b, plan, &change);
    propose(b, &change);
    return false;
}

/* --- what others ask --- */

bool broker_copy_plan(const struct broker *b, struct placement_plan *plan)
{
    if (!b->membership || !control_is_here(b) || !control_moves(b)->plan) return false;
    placement_plan_copy(plan, control_moves(b)->plan);
    return true;
}

struct move_status broker_move_status(const struct broker *b, uint32_t group)
{
    CHECK(group < b->params.group_count);
    const struct move *move = &control_moves(b)->groups[group];
    struct move_status status = {.reason = move->reason};
    for (unsigned i = 0; i < PLACED_MAX; i++)
        status.received_bytes = u64_max(status.received_bytes, move->copies[i].received_bytes);
    return status;
}

uint64_t broker_move_rate(const struct broker *b)
{
    uint64_t limit = b->params.membership->transfer_rate, measured = control_moves(b)->rate;
    return measured ? measured : limit ? u64_min(limit, GUESSED_RATE) : GUESSED_RATE;
}
