/* Each node reports its feature level, as a real one does (node/cluster/control/membership.c). */
#include "router/members.h"
#include "tests/sim/sim.h"

bool upgrade_tells_levels(const struct world *w)
{
    const struct sim_options *o = &w->options;
    if (o->replicas || o->features || o->logs) return true;
    /* The controller would undo what the first two do; and it moves leaders, which nothing may do in a calm cluster.
     * With full disks what a node has half received may leave it without room for good, and leaders that move make
     * that frequent. */
    return !o->trap && !o->membership && !o->calm && !o->full_disks;
}

bool upgrade_at_rest(const struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count && upgrade_tells_levels(w); node++) {
        const struct sim_node *n = w->nodes[node];
        if (n->level < LEVEL_NOW || !node_alive(n)) return false;
        if (node_group(n, 0) && topology_level(node_topology(n)) != LEVEL_NOW) return false;
    }
    return true;
}
