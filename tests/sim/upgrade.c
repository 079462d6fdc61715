/* Each node reports its feature level, as a real one does (node/cluster/control/membership.c). */
#include "router/members.h"
#include "tests/sim/sim.h"

bool upgrade_tells_levels(const struct world *w)
{
    const struct sim_options *o = &w->options;
    if (o->replicas || o->features || o->logs) return true;
    /* The controller would undo what the first two do; and it moves leaders, which nothing may do in a calm cluster. */
    return !o->trap && !o->membership && !o->calm;
}

/* Without a controller, the simulator records the founders' levels and raises the cluster's. */
void upgrade_tick(struct world *w)
{
    enum { AGAIN_MS = 50 };
    const struct sim_node *n = w->nodes[1 + (w->now_ms / AGAIN_MS % SIM_NODES)];
    struct slice none = {0};
    if (upgrade_tells_levels(w) || w->now_ms % AGAIN_MS || !node_alive(n) || !node_group(n, 0)) return;
    if (topology_level(node_topology(n)) || broker_leader(node_broker(n), 0) != n->id) return;
    for (int node = 1; node <= SIM_NODES; node++) {
        struct topology_command tell = member_tell_command((uint8_t)node, none, none, none, none);
        tell.group = LEVEL_NOW;
        broker_change(node_broker(n), &tell, NULL, NULL);
    }
    struct topology_command raise = members_level_command(LEVEL_NOW);
    broker_change(node_broker(n), &raise, NULL, NULL);
}

bool upgrade_at_rest(const struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count; node++) {
        const struct sim_node *n = w->nodes[node];
        if (!upgrade_tells_levels(w) && !node_alive(n)) continue;
        if (n->level < LEVEL_NOW || !node_alive(n)) return false;
        if (node_group(n, 0) && topology_level(node_topology(n)) != LEVEL_NOW) return false;
    }
    return true;
}
