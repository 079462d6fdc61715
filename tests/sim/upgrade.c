/* Releases: each node tells the level that its program knows, as a real one does (node/cluster/control/membership.c). With
 * every fifth seed all begin with an older program, and each gets today's at a time of its own: what only the new
 * level allows begins in the middle of everything else. An older program is today's that tells an older level. */
#include "router/members.h"
#include "tests/sim/sim.h"

enum {
    UPGRADE_FROM_MS = 3000,
    INSTALL_MS = 300,
    FEATURES_WITHIN_MS = 5000 /* with --features nothing else breaks before the level is raised */
};

bool upgrade_tells_levels(const struct world *w)
{
    const struct sim_options *o = &w->options;
    if (o->replicas || o->features || o->logs) return true;
    /* The controller would undo what the first two do; and it moves leaders, which nothing may do in a calm cluster.
     * With full disks what a node has half received may leave it without room for good, and leaders that move make
     * that frequent. */
    return !o->trap && !o->membership && !o->calm && !o->full_disks;
}

void upgrade_setup(struct world *w)
{
    const struct sim_options *o = &w->options;
    bool older = upgrade_tells_levels(w) && !o->calm && !o->trap && o->seed % 5 == 3;
    uint64_t within_ms = o->features || o->logs ? FEATURES_WITHIN_MS : o->run_ms;
    for (uint8_t node = 1; node <= w->node_count; node++) {
        struct sim_node *n = w->nodes[node];
        n->level = older ? LEVEL_OLDEST_PEER : LEVEL_NOW;
        if (older) n->upgrade_ms = UPGRADE_FROM_MS + random_below(&w->random, within_ms);
    }
}

void upgrade_started(struct sim_node *n)
{
    if (n->level == LEVEL_NOW || n->w->now_ms < n->upgrade_ms) return;
    world_say(n->w, "node %u has a program of level %d, had one of %u", n->id, LEVEL_NOW, n->level);
    n->level = LEVEL_NOW;
}

void upgrade_tick(struct world *w)
{
    for (uint8_t node = 1; node <= w->node_count && !w->touched; node++) {
        struct sim_node *n = w->nodes[node];
        if (!n->running || n->level == LEVEL_NOW || w->now_ms < n->upgrade_ms) continue;
        node_die(n, DEATH_OF_PROCESS);
        n->start_at_ms = w->now_ms + INSTALL_MS;
    }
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
