/* Whether the other nodes have room for a node's replicas. A removal is refused on the strength of this, so each check holds for
 * every placement, and not only for the one that the planner would choose. */
#include "base/check.h"
#include "base/u64.h"
#include "replication/cluster/plan_tally.h"

struct demand {
    uint64_t held[PLAN_NODES];
    uint64_t bound[PLAN_NODES]; /* the bytes of the groups that need every node that they may use */
    uint64_t total;
    uint64_t shortage; /* of a single group that fits on no node */
};

static void add_group(const struct placement_plan *p, uint32_t group, uint8_t leaving, struct demand *d)
{
    uint64_t bytes = p->facts[group].least_bytes, allowed = 0, largest = 0;
    uint64_t holders = (placement_nodes(&p->groups[group]) & ~p->facts[group].incoming) | p->facts[group].outgoing;
    for (unsigned node = 1; node < PLAN_NODES; node++) {
        if (node == leaving || !plan_allows(p, group, node)) continue;
        allowed |= UINT64_C(1) << node;
        if (plan_has_bit(holders, node)) d->held[node] += bytes;
        else largest = u64_max(largest, p->capacity[node]);
    }
    uint64_t kept = __builtin_popcountll(allowed & holders), wanted = placement_wanted(p, group);
    bool moves = plan_has_bit(holders, leaving) && kept < wanted && allowed & ~holders;
    /* The removal does not wait for a group that has no replica on the node. */
    uint64_t copies = u64_min(kept, wanted) + moves;
    d->total += bytes * copies;
    if (moves) d->shortage = u64_max(d->shortage, u64_minus(bytes, largest));
    for (unsigned node = 1; node < PLAN_NODES; node++)
        if (plan_has_bit(allowed, node) && copies == (uint64_t)__builtin_popcountll(allowed)) d->bound[node] += bytes;
}

uint64_t placement_removal_shortage(const struct placement_plan *p, uint8_t node)
{
    struct demand d = {0};
    uint64_t capacity = 0;
    CHECK(node < PLAN_NODES);
    for (uint32_t group = 1; group < p->group_count; group++)
        if (p->groups[group].count && p->facts[group].least_bytes >= plan_large_bytes(p)) add_group(p, group, node, &d);
    for (unsigned other = 1; other < PLAN_NODES; other++) {
        if (other == node || !p->eligible[other]) continue;
        if (!p->cores[other]) return 0;
        uint64_t own = u64_max(p->capacity[other], d.held[other]); /* A node that is too full may stay so. */
        d.shortage = u64_max(d.shortage, u64_minus(d.bound[other], own));
        capacity += own;
    }
    return u64_max(d.shortage, u64_minus(d.total, capacity));
}
