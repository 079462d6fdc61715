/* The changes that no rule demands: they keep disks from filling, and even out the nodes.
 *
 * The imbalance of a measure is the sum of each node's squared load, divided by its fair share. Every change lowers that of
 * its tier by more than a tolerance, and raises that of no earlier tier. So the changes end, and noise causes none. */
#include "base/buf.h"
#include "base/u64.h"
#include "replication/cluster/plan_tally.h"

enum { PAIRED_MOVES_MAX = 128 }; /* With more to choose from, single moves are fine enough, and pairs take too long. */
static const double TOLERANCE = PLAN_TOLERANCE_PERCENT / 100.0;
static const double GAIN_MIN = 1e-12; /* above the errors of rounding */

/* The replica and the leadership each pass from one node to another, or stay if both nodes are the same. */
struct move {
    uint32_t group;
    uint8_t from[ROLES], to[ROLES];
};

static struct group_placement replace_node(struct group_placement placement, uint8_t from, uint8_t to)
{
    for (uint8_t *node = placement.nodes; node < placement.nodes + placement.count; node++)
        if (*node == from || *node == to) *node = *node == from ? to : from;
    return placement;
}

static bool make_change(const struct placement_plan *p, struct move move, enum plan_reason reason,
                        struct placement_change *change)
{
    struct group_placement to = replace_node(p->groups[move.group], move.from[ROLE_REPLICA], move.to[ROLE_REPLICA]);
    if (move.from[ROLE_LEADER] != move.to[ROLE_LEADER]) to = replace_node(to, placement_leader(p, &to), move.to[ROLE_LEADER]);
    *change = (struct placement_change){reason, move.group, to};
    return true;
}

/* --- disks --- */

static uint64_t excess_bytes(const struct tally *t, uint8_t node)
{
    uint64_t full = t->plan->capacity[node] / 100 * PLAN_FULL_PERCENT;
    return t->plan->cores[node] ? t->placed_bytes[node] - u64_min(full, t->placed_bytes[node]) : 0;
}

/* Returns the node that is emptiest with the replica, or 0 if it would fill every node. */
static uint8_t refuge_for(const struct tally *t, uint32_t group, uint32_t at)
{
    const struct placement_plan *p = t->plan;
    uint8_t best = 0;
    double best_fill = 0;
    for (const uint8_t *node = t->nodes; node < t->nodes + t->node_count; node++) {
        if (!plan_may_replace(p, group, at, *node) || !tally_has_room(t, group, *node, PLAN_FULL_PERCENT)) continue;
        double fill = (double)(t->placed_bytes[*node] + p->facts[group].bytes) / (double)u64_max(p->capacity[*node], 1);
        if (best && fill >= best_fill) continue;
        best = *node;
        best_fill = fill;
    }
    return best;
}

/* Takes the replica that removes most of an excess, and the smallest of those that remove all of it. A node whose
 * alarm has lasted gives up all replicas, because each of their groups has lost its margin. */
static bool shed(const struct tally *t, struct placement_change *change)
{
    const struct placement_plan *p = t->plan;
    struct move best = {0};
    uint64_t best_relief = 0;
    for (uint32_t group = 1; group < p->group_count; group++) {
        uint64_t bytes = p->facts[group].bytes;
        for (uint32_t at = 0; at < p->groups[group].count; at++) {
            uint8_t from = p->groups[group].nodes[at];
            uint64_t relief = bytes >= plan_large_bytes(p) ? u64_min(bytes, excess_bytes(t, from)) : 0;
            if (p->is_short[from]) relief = bytes + 1;
            bool is_better = relief > best_relief || (relief == best_relief && bytes < p->facts[best.group].bytes);
            uint8_t to = relief && is_better ? refuge_for(t, group, at) : 0;
            if (!to) continue;
            best = (struct move){group, .from[ROLE_REPLICA] = from, .to[ROLE_REPLICA] = to};
            best_relief = relief;
        }
    }
    return best_relief && make_change(p, best, PLAN_DISK, change);
}

/* --- the possible moves --- */

static bool has_chosen_leader(const struct placement_plan *p, uint32_t group)
{
    return plan_has_bit(placement_nodes(&p->groups[group]), p->wants[group].leader);
}

/* A node can lead only where it has a replica, so a busy group may also move for the sake of its leadership. */
static void list_copy(const struct placement_plan *p, uint32_t group, uint8_t from, uint8_t to, struct buf *moves)
{
    struct group_placement next = replace_node(p->groups[group], from, to);
    uint8_t leader = placement_leader(p, &p->groups[group]), successor = placement_leader(p, &next);
    bool is_chosen = has_chosen_leader(p, group);
    struct move move = {group, {from, leader}, {to, is_chosen ? leader : successor}};
    buf_put(moves, &move, sizeof move);
    move.to[ROLE_LEADER] = to;
    if (!is_chosen && successor != to && p->weight[to] == p->weight[successor] &&
        tally_tier(p, group, ROLE_LEADER) == TIER_LOAD)
        buf_put(moves, &move, sizeof move);
}

static void list_replica_moves(const struct tally *t, uint32_t group, enum tier tier, struct buf *moves)
{
    const struct placement_plan *p = t->plan;
    for (const uint8_t *to = t->nodes; to < t->nodes + t->node_count; to++) {
        if (tier == TIER_LOAD && plan_has_bit(p->facts[group].left, *to)) continue;
        if (!tally_has_room(t, group, *to, PLAN_ROOMY_PERCENT)) continue;
        for (uint32_t at = 0; at < p->groups[group].count; at++) {
            uint8_t from = p->groups[group].nodes[at];
            bool is_complete = !plan_has_bit(p->facts[group].incoming, from);
            if (is_complete && p->eligible[from] && plan_may_replace(p, group, at, *to)) list_copy(p, group, from, *to, moves);
        }
    }
}

static void list_leader_moves(const struct placement_plan *p, uint32_t group, enum tier tier, struct buf *moves)
{
    const struct group_placement *placement = &p->groups[group];
    uint8_t leader = placement_leader(p, placement);
    if (!p->eligible[leader] || (tier == TIER_LOAD && (p->keeps_busy_leaders || has_chosen_leader(p, group)))) return;
    for (const uint8_t *to = placement->nodes; to < placement->nodes + placement->count; to++) {
        struct move move = {group, .from[ROLE_LEADER] = leader, .to[ROLE_LEADER] = *to};
        if (*to != leader && p->eligible[*to] && p->weight[*to] == p->weight[leader]) buf_put(moves, &move, sizeof move);
    }
}

/* --- their gain --- */

/* Returns by how much the move lowers one imbalance, less a tolerance in proportion to what moves. */
static double gain_in(const struct tally *t, enum role role, enum measure measure, struct move move, double tolerance)
{
    const struct sums *sums = &t->sums[role][measure];
    uint8_t from = move.from[role], to = move.to[role];
    if (from == to || !t->plan->eligible[from] || !t->plan->eligible[to]) return 0;
    double weight = tally_weight(t->plan, move.group, role, measure);
    double gap = ((sums->of[from] - (weight / 2)) / sums->fair[from]) - ((sums->of[to] + (weight / 2)) / sums->fair[to]);
    return weight / sums->total * (gap - tolerance);
}

/* Returns the measure by which a tier's leaders are spread, and its replicas unless they count for the load. */
static enum measure measure_of(enum tier tier)
{
    return tier == TIER_LOAD ? MEASURE_TRAFFIC : tier == TIER_SPARES ? MEASURE_SPARES : MEASURE_GROUPS;
}

static double gain_of(const struct tally *t, enum role role, enum tier tier, struct move move)
{
    if (tier != TIER_LOAD) return gain_in(t, role, measure_of(tier), move, 0);
    return gain_in(t, ROLE_REPLICA, MEASURE_BYTES, move, TOLERANCE) +
           gain_in(t, ROLE_REPLICA, MEASURE_TRAFFIC, move, TOLERANCE) +
           gain_in(t, ROLE_LEADER, MEASURE_TRAFFIC, move, TOLERANCE);
}

/* Returns the gain of moving a leader together with the best such move that this makes worthwhile, such as the other half
 * of an exchange. The next plan then finds that move or a better one, and not the way back.
 *
 * The traffic that cancels out in an exchange needs only half the tolerance. The other half ensures that exchanges end. */
static double gain_of_pair(struct tally *t, enum tier tier, struct move first, const struct move *moves, size_t count)
{
    struct sums *led = &t->sums[ROLE_LEADER][measure_of(tier)];
    double own = gain_in(t, ROLE_LEADER, measure_of(tier), first, 0), best = 0, returned = 0;
    double weight = tally_weight(t->plan, first.group, ROLE_LEADER, measure_of(tier));
    uint8_t from = first.from[ROLE_LEADER], to = first.to[ROLE_LEADER];
    led->of[from] -= weight;
    led->of[to] += weight;
    for (const struct move *next = moves; next < moves + count; next++) {
        double gain = next->group == first.group ? 0 : gain_of(t, ROLE_LEADER, tier, *next);
        if (gain <= best) continue;
        bool is_exchange = tier == TIER_LOAD && next->from[ROLE_LEADER] == to && next->to[ROLE_LEADER] == from;
        best = gain;
        returned = is_exchange ? tally_weight(t->plan, next->group, ROLE_LEADER, MEASURE_TRAFFIC) : 0;
    }
    led->of[from] += weight;
    led->of[to] -= weight;
    double cancelled = returned < weight ? returned : weight;
    return best > GAIN_MIN ? own + best + (TOLERANCE / 2 * cancelled / led->total) : 0;
}

static bool keeps_leader(struct move move)
{
    return move.from[ROLE_LEADER] == move.to[ROLE_LEADER];
}

/* Returns NULL if no move is worth it. Of equal moves, it takes one that leaves the leader alone. */
static const struct move *best_move(struct tally *t, enum role role, enum tier tier, const struct buf *list)
{
    const struct move *moves = (const void *)list->data, *best = NULL;
    size_t count = list->size / sizeof *moves;
    bool may_pair = role == ROLE_LEADER && count <= PAIRED_MOVES_MAX;
    double best_gain = 0;
    for (int size = 1; !best && size <= 1 + may_pair; size++) {
        for (size_t i = 0; i < count; i++) {
            double gain = size == 1 ? gain_of(t, role, tier, moves[i]) : gain_of_pair(t, tier, moves[i], moves, count);
            bool wins_tie = best && gain > best_gain - GAIN_MIN && !keeps_leader(*best) && keeps_leader(moves[i]);
            if (gain <= best_gain + GAIN_MIN && !wins_tie) continue;
            best = &moves[i];
            best_gain = gain;
        }
    }
    return best;
}

static bool even_out(struct tally *t, enum role role, enum tier tier, struct placement_change *change)
{
    const struct placement_plan *p = t->plan;
    struct buf moves = {0};
    if (tier == TIER_LOAD && p->keeps_load) return false;
    for (uint32_t group = 1; group < p->group_count; group++) {
        if (!p->groups[group].count || tally_tier(p, group, role) != tier) continue;
        if (role == ROLE_REPLICA) list_replica_moves(t, group, tier, &moves);
        else list_leader_moves(p, group, tier, &moves);
    }
    const struct move *best = best_move(t, role, tier, &moves);
    bool is_found = best && make_change(p, *best, tier == TIER_LOAD ? PLAN_LOAD : PLAN_COUNT, change);
    buf_close(&moves);
    return is_found;
}

bool plan_balance(struct tally *t, struct placement_change *change)
{
    /* A leader moves without a copy, so that is tried first. */
    if (shed(t, change) || even_out(t, ROLE_LEADER, TIER_LOAD, change) || even_out(t, ROLE_REPLICA, TIER_LOAD, change))
        return true;
    for (enum role role = 0; role < ROLES; role++)
        if (even_out(t, role, TIER_SPARES, change) || even_out(t, role, TIER_GROUPS, change)) return true;
    return false;
}
