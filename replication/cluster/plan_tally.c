#include "replication/cluster/plan_tally.h"

#include "base/u64.h"

enum {
    SHARE_MIN_FACTOR = 16, /* A fair share counts as at least so many groups that are just large, or just busy. */
    /* The size of a busy queue swings with its consumers, so a share of bytes counts as at least what a node writes in this
     * time. */
    SWING_SECONDS = 30,
    TIER_FACTOR = 1 << 12, /* more than any burden in a later tier */
};

static uint64_t scaled(const struct placement_plan *p, uint64_t value)
{
    return value / u64_max(p->scale_down, 1);
}

uint64_t plan_large_bytes(const struct placement_plan *p)
{
    return scaled(p, PLAN_LARGE_BYTES);
}

double tally_weight(const struct placement_plan *p, uint32_t group, enum role role, enum measure measure)
{
    const struct group_facts *facts = &p->facts[group];
    uint64_t rate = facts->rate + (role == ROLE_LEADER ? facts->read_rate : 0);
    switch (measure) {
    case MEASURE_BYTES:
        return role == ROLE_REPLICA && facts->bytes >= plan_large_bytes(p) ? (double)facts->bytes : 0;
    case MEASURE_TRAFFIC:
        return rate >= scaled(p, PLAN_BUSY_RATE) ? (double)rate : 0;
    case MEASURE_SPARES:
        return p->wants[group].born;
    default:
        return 1;
    }
}

enum tier tally_tier(const struct placement_plan *p, uint32_t group, enum role role)
{
    /* A replica's move can take the leadership along, so the leader's traffic decides for both roles. */
    if (tally_weight(p, group, role, MEASURE_BYTES) + tally_weight(p, group, ROLE_LEADER, MEASURE_TRAFFIC) > 0) return TIER_LOAD;
    return p->wants[group].born ? TIER_SPARES : TIER_GROUPS;
}

/* The counts ignore an operator's choice, so that the leader of an idle group can be moved without moving others. */
static uint8_t leader_of(const struct placement_plan *p, uint32_t group, enum measure measure)
{
    uint8_t chosen = p->wants[group].leader;
    bool is_chosen = measure == MEASURE_TRAFFIC && plan_has_bit(placement_nodes(&p->groups[group]), chosen);
    return is_chosen ? chosen : placement_leader(p, &p->groups[group]);
}

static void add_group(struct tally *t, uint32_t group)
{
    const struct placement_plan *p = t->plan;
    const struct group_placement *placement = &p->groups[group];
    for (enum measure m = 0; m < MEASURES; m++) {
        double weight = tally_weight(p, group, ROLE_REPLICA, m);
        for (uint32_t i = 0; i < placement->count; i++) t->sums[ROLE_REPLICA][m].of[placement->nodes[i]] += weight;
        t->sums[ROLE_LEADER][m].of[leader_of(p, group, m)] += tally_weight(p, group, ROLE_LEADER, m);
    }
    for (uint32_t i = 0; i < placement->count; i++) t->placed_bytes[placement->nodes[i]] += p->facts[group].bytes;
    for (uint64_t nodes = p->facts[group].outgoing; nodes; nodes &= nodes - 1)
        t->outgoing_bytes[__builtin_ctzll(nodes)] += p->facts[group].bytes;
}

/* Traffic is shared in proportion to the cores, and everything else equally. The total is at least `least_total`. */
static void share_out(struct tally *t, enum role role, enum measure measure, double least_total)
{
    struct sums *sums = &t->sums[role][measure];
    bool by_cores = measure == MEASURE_TRAFFIC;
    double parts = 0;
    for (uint32_t i = 0; i < t->node_count; i++) by_cores &= t->plan->cores[t->nodes[i]] > 0;
    for (uint32_t i = 0; i < t->node_count; i++) {
        sums->total += sums->of[t->nodes[i]];
        parts += by_cores ? t->plan->cores[t->nodes[i]] : 1;
    }
    if (sums->total < least_total) sums->total = least_total;
    for (uint32_t i = 0; i < t->node_count; i++)
        sums->fair[t->nodes[i]] = sums->total * (by_cores ? t->plan->cores[t->nodes[i]] : 1) / parts;
}

void tally_init(struct tally *t, const struct placement_plan *plan)
{
    *t = (struct tally){.plan = plan};
    for (unsigned node = 1; node < PLAN_NODES; node++)
        if (plan->eligible[node]) t->nodes[t->node_count++] = (uint8_t)node;
    for (uint32_t group = 1; group < plan->group_count; group++)
        if (plan->groups[group].count) add_group(t, group);
    double least_groups = (double)t->node_count * SHARE_MIN_FACTOR;
    for (enum role role = 0; role < ROLES; role++) {
        share_out(t, role, MEASURE_TRAFFIC, role == ROLE_LEADER ? (double)scaled(plan, PLAN_BUSY_RATE) * t->node_count
                                                                : (double)scaled(plan, PLAN_BUSY_RATE) * least_groups);
        double swing = t->sums[role][MEASURE_TRAFFIC].total * SWING_SECONDS;
        double least_bytes = (double)plan_large_bytes(plan) * least_groups;
        share_out(t, role, MEASURE_BYTES, swing > least_bytes ? swing : least_bytes);
        share_out(t, role, MEASURE_SPARES, 1);
        share_out(t, role, MEASURE_GROUPS, 1);
    }
}

double tally_burden(const struct tally *t, uint32_t group, uint8_t node)
{
    const struct sums *sums = t->sums[ROLE_REPLICA];
    bool has_it = plan_has_bit(placement_nodes(&t->plan->groups[group]), node);
    double load = 0, parts = 0;
    for (enum measure m = MEASURE_BYTES; m <= MEASURE_TRAFFIC && t->plan->eligible[node]; m++) {
        double weight = tally_weight(t->plan, group, ROLE_REPLICA, m), part = weight / sums[m].total;
        load += part * (sums[m].of[node] + ((has_it ? -weight : weight) / 2)) / sums[m].fair[node];
        parts += part;
    }
    double spares = t->plan->wants[group].born ? sums[MEASURE_SPARES].of[node] : 0;
    double tiers = (parts > 0 ? load / parts * TIER_FACTOR : 0) + spares;
    return (tiers * TIER_FACTOR) + sums[MEASURE_GROUPS].of[node];
}

bool tally_has_room(const struct tally *t, uint32_t group, uint8_t node, unsigned percent)
{
    const struct placement_plan *p = t->plan;
    uint64_t bytes = t->placed_bytes[node] + t->outgoing_bytes[node];
    if (!plan_has_bit(p->facts[group].outgoing | placement_nodes(&p->groups[group]), node)) bytes += p->facts[group].bytes;
    return !p->is_short[node] && (!p->cores[node] || bytes <= p->capacity[node] / 100 * percent);
}
