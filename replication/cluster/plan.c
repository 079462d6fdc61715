/* Where replicas should go when members come and go. */
#include <string.h>

#include "replication/cluster/placement.h"

enum { NODES = 64, WEIGHTS = 32 };

static bool has(const struct group_placement *g, uint8_t node)
{
    for (uint32_t i = 0; i < g->count; i++)
        if (g->nodes[i] == node) return true;
    return false;
}

static uint32_t load_of(const struct placement_plan *p, uint8_t node)
{
    uint32_t load = 0;
    for (uint32_t g = 1; g < p->group_count; g++) load += has(&p->groups[g], node);
    return load;
}

static const struct group_want *want_of(const struct placement_plan *p, uint32_t group)
{
    static const struct group_want usual;
    return p->wants ? &p->wants[group] : &usual;
}

static bool has_bit(uint64_t nodes, uint8_t node)
{
    return nodes >> (node & (NODES - 1)) & 1;
}

/* Replicas of the group may be on the node. */
static bool fits(const struct placement_plan *p, uint32_t group, uint8_t node)
{
    return p->eligible[node & (NODES - 1)] && !has_bit(want_of(p, group)->without, node);
}

static bool is_pinned(const struct placement_plan *p, uint32_t group, uint8_t node)
{
    return fits(p, group, node) && has_bit(want_of(p, group)->with, node);
}

/* Replicas of the group in the node's zone, not counting the one at `except`. */
static uint32_t neighbours(const struct placement_plan *p, uint32_t group, const struct group_placement *g,
                           uint8_t node, uint32_t except)
{
    const uint8_t *zone = want_of(p, group)->zone ? want_of(p, group)->zone : p->zone;
    uint32_t count = 0;
    for (uint32_t i = 0; i < g->count; i++) count += i != except && zone[node] && zone[g->nodes[i]] == zone[node];
    return count;
}

/* Returns a bit for each weight at which the group should have a replica. These are the best ones, and one more than the
 * failures that the group can survive: a later preference would never get to lead. */
static uint32_t wanted_weights(const struct placement_plan *p, uint32_t group)
{
    uint32_t weights = 0;
    for (uint8_t node = 1; node < NODES; node++)
        if (p->weight[node] && fits(p, group, node)) weights |= UINT32_C(1) << p->weight[node];
    while ((uint32_t)__builtin_popcount(weights) > placement_wanted(p, group) / 2 + 1) weights &= weights - 1;
    return weights;
}

/* Returns the node's weight if the group wants a replica of that weight and has none besides the one at `except`. */
static uint8_t merit(const struct placement_plan *p, uint32_t group, const struct group_placement *g, uint8_t node,
                     uint32_t except)
{
    uint8_t weight = p->weight[node];
    for (uint32_t i = 0; i < g->count; i++)
        if (i != except && p->weight[g->nodes[i]] == weight) return 0;
    return weight && wanted_weights(p, group) >> weight & 1 ? weight : 0;
}

/* How well a node suits the position `at`, apart from its load. Higher is better. Surviving the loss of a zone matters
 * more than the leader's location. */
static int suitability(const struct placement_plan *p, uint32_t group, const struct group_placement *g, uint8_t node,
                       uint32_t at)
{
    return merit(p, group, g, node, at) - (int)neighbours(p, group, g, node, at) * WEIGHTS;
}

/* Who should take the place `at` (its holder does not count): who must have one, then the most suitable, then the one
 * with the least; 0: nobody. */
static uint8_t best_for(const struct placement_plan *p, uint32_t group, const struct group_placement *g, uint32_t at)
{
    uint8_t best = 0;
    int best_suits = 0;
    uint32_t best_load = 0;
    for (uint8_t node = 1; node < NODES; node++) {
        if (!fits(p, group, node) || !p->here[node] || has(g, node)) continue;
        bool better = best && is_pinned(p, group, node) && !is_pinned(p, group, best);
        bool worse = best && is_pinned(p, group, best) && !is_pinned(p, group, node);
        int suits = suitability(p, group, g, node, at);
        uint32_t load = load_of(p, node);
        worse |= suits < best_suits || (suits == best_suits && load >= best_load);
        if (best && worse && !better) continue;
        best = node;
        best_suits = suits;
        best_load = load;
    }
    return best;
}

/* Which replica can be spared: none that must be there, the least suitable, rather not the first, the fullest node. */
static int worst_of(const struct placement_plan *p, uint32_t group, const struct group_placement *g)
{
    int worst = -1, worst_suits = 0;
    uint32_t worst_load = 0;
    for (uint32_t i = g->count; i-- > 0;) {
        if (is_pinned(p, group, g->nodes[i])) continue;
        int suits = suitability(p, group, g, g->nodes[i], i);
        uint32_t load = load_of(p, g->nodes[i]);
        if (worst >= 0 && (suits > worst_suits || (suits == worst_suits && (i == 0 || load <= worst_load)))) continue;
        worst = (int)i;
        worst_suits = suits;
        worst_load = load;
    }
    return worst;
}

static uint32_t eligible_count(const struct placement_plan *p)
{
    uint32_t count = 0;
    for (uint8_t node = 1; node < NODES; node++) count += p->eligible[node];
    return count;
}

static void remove_at(struct group_placement *g, uint32_t at)
{
    memmove(g->nodes + at, g->nodes + at + 1, --g->count - at);
}

/* Everybody, in the order in which they came. */
static bool fix_meta(const struct placement_plan *p, struct group_placement *to)
{
    *to = p->groups[0];
    for (uint32_t i = to->count; i-- > 0;)
        if (!p->meta[to->nodes[i] & (NODES - 1)]) remove_at(to, i);
    for (uint8_t node = 1; node < NODES && to->count < GROUP_MEMBERS_MAX; node++)
        if (p->eligible[node] && p->here[node] && !has(to, node)) to->nodes[to->count++] = node;
    return to->count && (to->count != p->groups[0].count || memcmp(to->nodes, p->groups[0].nodes, to->count) != 0);
}

uint32_t placement_wanted(const struct placement_plan *p, uint32_t group)
{
    uint32_t wanted = want_of(p, group)->count ? want_of(p, group)->count : p->replicas;
    return wanted < GROUP_MEMBERS_MAX ? wanted : GROUP_MEMBERS_MAX;
}

/* Of the wanted replicas, those that there are nodes for; one at least. */
static uint32_t possible(const struct placement_plan *p, uint32_t group)
{
    uint32_t nodes = 0, wanted = placement_wanted(p, group);
    for (uint8_t node = 1; node < NODES; node++) nodes += fits(p, group, node);
    if (nodes > wanted) nodes = wanted;
    return nodes ? nodes : 1;
}

/* If a group excludes every node that stays, its last replica goes to an excluded node. Otherwise its holder could never
 * leave. Returns 0 if that is not the case. */
static uint8_t last_resort(const struct placement_plan *p, uint32_t group, const struct group_placement *g)
{
    uint8_t best = 0;
    if (g->count != 1 || p->eligible[g->nodes[0] & (NODES - 1)]) return 0;
    for (uint8_t node = 1; node < NODES; node++) {
        if (fits(p, group, node)) return 0;
        if (p->eligible[node] && p->here[node] && (!best || load_of(p, node) < load_of(p, best))) best = node;
    }
    return best;
}

static bool replace_strangers(const struct placement_plan *p, uint32_t group, struct group_placement *to)
{
    for (uint32_t i = to->count; i-- > 0;) {
        if (fits(p, group, to->nodes[i])) continue;
        uint8_t node = to->count > possible(p, group) ? 0 : best_for(p, group, to, i);
        if (!node) node = last_resort(p, group, to);
        if (node) to->nodes[i] = node;
        else remove_at(to, i);
        return to->count > 0;
    }
    return false;
}

/* A replica where one must be, for one that need not be where it is. */
static bool fetch_pinned(const struct placement_plan *p, uint32_t group, struct group_placement *to)
{
    int at = worst_of(p, group, to);
    uint8_t node = at < 0 ? 0 : best_for(p, group, to, (uint32_t)at);
    if (!node || !is_pinned(p, group, node)) return false;
    to->nodes[at] = node;
    return true;
}

static bool fix_group(const struct placement_plan *p, uint32_t group, struct group_placement *to)
{
    *to = p->groups[group];
    uint32_t wanted = possible(p, group);
    for (uint32_t i = 0; i < to->count; i++)
        if (!fits(p, group, to->nodes[i])) return replace_strangers(p, group, to);
    if (to->count < wanted) {
        uint8_t node = best_for(p, group, to, to->count);
        to->nodes[to->count++] = node;
        return node != 0;
    }
    if (fetch_pinned(p, group, to)) return true;
    if (to->count > wanted) {
        int at = worst_of(p, group, to);
        if (at >= 0) remove_at(to, (uint32_t)at);
        return at >= 0;
    }
    return false;
}

/* A spare group begins where it is wanted, with as many replicas as there are nodes in touch. */
static uint32_t spare_groups_led_by(const struct placement_plan *p, uint8_t node)
{
    uint32_t count = 0;
    for (uint32_t g = 1; g < p->group_count; g++)
        count += want_of(p, g)->born && p->groups[g].count && p->groups[g].nodes[0] == node;
    return count;
}

/* Spare groups get their leaders in turn, so that the partitions of a super stream are led by different nodes. */
static bool give_birth(const struct placement_plan *p, uint32_t group, struct group_placement *to)
{
    *to = (struct group_placement){0};
    if (p->groups[group].count || !want_of(p, group)->born) return false;
    for (uint32_t wanted = possible(p, group); to->count < wanted;) {
        uint8_t node = best_for(p, group, to, to->count);
        if (!node) break;
        to->nodes[to->count++] = node;
        uint8_t first = to->nodes[0];
        if (p->weight[node] != p->weight[first] || spare_groups_led_by(p, node) >= spare_groups_led_by(p, first)) continue;
        to->nodes[to->count - 1] = first;
        to->nodes[0] = node;
    }
    return to->count > 0;
}

/* Makes the move that gains the most suitability: out of a crowded zone, or to a preferred leader. */
static bool improve(const struct placement_plan *p, uint32_t group, struct group_placement *to)
{
    const struct group_placement *g = &p->groups[group];
    int best_gain = 0;
    for (uint32_t i = g->count; i-- > 0;) {
        uint8_t node = is_pinned(p, group, g->nodes[i]) ? 0 : best_for(p, group, g, i);
        int gain = node ? suitability(p, group, g, node, i) - suitability(p, group, g, g->nodes[i], i) : 0;
        if (gain <= best_gain) continue;
        best_gain = gain;
        *to = *g;
        to->nodes[i] = node;
    }
    return best_gain > 0;
}

/* Finds a replica on `full` for which `empty` is as suitable. */
static bool move_between(const struct placement_plan *p, uint8_t full, uint8_t empty, uint32_t *group,
                         struct group_placement *to)
{
    for (uint32_t g = 1; g < p->group_count; g++) {
        const struct group_placement *from = &p->groups[g];
        if (has(from, empty) || is_pinned(p, g, full) || !fits(p, g, empty)) continue;
        for (uint32_t i = 0; i < from->count; i++) {
            if (from->nodes[i] != full || suitability(p, g, from, empty, i) < suitability(p, g, from, full, i)) continue;
            *to = *from;
            to->nodes[i] = empty;
            *group = g;
            return true;
        }
    }
    return false;
}

/* The fullest node may have to stay so, as the only one of its zone or as a preferred leader. So this takes the pair with
 * the largest difference between which a replica can move. */
static bool even_out(const struct placement_plan *p, uint32_t *group, struct group_placement *to)
{
    uint32_t load[NODES] = {0}, difference = 1;
    for (uint8_t node = 1; node < NODES; node++)
        if (p->eligible[node]) load[node] = load_of(p, node);
    for (uint8_t full = 1; full < NODES; full++)
        for (uint8_t empty = 1; load[full] && empty < NODES; empty++) {
            if (!p->eligible[empty] || !p->here[empty] || load[full] <= load[empty] + difference) continue;
            if (move_between(p, full, empty, group, to)) difference = load[full] - load[empty];
        }
    return difference > 1;
}

static uint32_t leader_position(const struct placement_plan *p, const struct group_placement *g)
{
    uint32_t best = 0;
    for (uint32_t i = 1; i < g->count; i++)
        if (p->weight[g->nodes[i]] > p->weight[g->nodes[best]]) best = i;
    return best;
}

/* Spreads the leaders over nodes of equal weight. */
static bool even_out_first_places(const struct placement_plan *p, uint32_t *group, struct group_placement *to)
{
    uint32_t leads[NODES] = {0};
    for (uint32_t g = 1; g < p->group_count; g++)
        if (p->groups[g].count) leads[p->groups[g].nodes[leader_position(p, &p->groups[g])] & (NODES - 1)]++;
    for (uint32_t g = 1; g < p->group_count; g++) {
        *to = p->groups[g];
        uint32_t first = leader_position(p, to);
        for (uint32_t i = first + 1; i < to->count; i++) {
            uint8_t leader = to->nodes[first], node = to->nodes[i];
            if (p->weight[node] != p->weight[leader] || leads[leader] < leads[node] + 2) continue;
            to->nodes[i] = leader;
            to->nodes[first] = node;
            *group = g;
            return true;
        }
    }
    return false;
}

bool placement_next_change(const struct placement_plan *p, uint32_t *group, struct group_placement *to)
{
    *group = 0;
    if (!eligible_count(p)) return false;
    if (fix_meta(p, to)) return true;
    for (*group = 1; *group < p->group_count; ++*group)
        if (give_birth(p, *group, to)) return true;
    for (*group = 1; *group < p->group_count; ++*group)
        if (p->groups[*group].count && fix_group(p, *group, to)) return true;
    for (*group = 1; *group < p->group_count; ++*group)
        if (p->groups[*group].count && improve(p, *group, to)) return true;
    return even_out(p, group, to) || even_out_first_places(p, group, to);
}
