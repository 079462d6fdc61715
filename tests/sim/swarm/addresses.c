#include "tests/sim/swarm/addresses.h"

#include <stdio.h>

#include "node/cluster/control/roster.h"
#include "tests/sim/swarm/admin.h"

enum { POLL_MS = 100, CHANGE_PERCENT = 40 /* of the polls in a healthy cluster */, ADDRESS_SIZE = 32 };

struct addresses {
    struct swarm *s;
    struct random random;
    uint8_t edited;                                /* This node gets a new address at its next start; 0: none does. */
    char current[SIM_NODES_MAX + 1][ADDRESS_SIZE]; /* empty while it is the one in cluster.peers */
    struct roster rosters[SIM_NODES_MAX + 1];
};

struct addresses *addresses_create(struct swarm *s)
{
    if (!s->plan.address_changes) return NULL;
    struct addresses *a = mem_zalloc(sizeof *a);
    a->s = s;
    a->random.state = s->plan.seed;
    return a;
}

void addresses_destroy(struct addresses *a)
{
    mem_free(a);
}

static struct addresses *addresses_of(const struct sim_node *n)
{
    return n->w->swarm ? n->w->swarm->addresses : NULL;
}

const char *addresses_listen(const struct sim_node *n)
{
    struct addresses *a = addresses_of(n);
    if (!a) return n->name;
    if (a->edited == n->id) {
        a->edited = 0;
        snprintf(a->current[n->id], ADDRESS_SIZE, "moved-%u:1", ++a->s->address_changes);
        world_say(n->w, "node %u now listens on %s", n->id, a->current[n->id]);
    }
    return a->current[n->id];
}

bool addresses_can_dial(const struct sim_node *from, const struct sim_node *to)
{
    const struct addresses *a = addresses_of(from);
    return !a || !*a->current[to->id] || !strcmp(a->rosters[from->id].of[to->member].address, a->current[to->id]);
}

bool addresses_are_known(const struct addresses *a)
{
    for (uint8_t from = 1; a && from <= a->s->w->node_count; from++)
        for (uint8_t to = 1; to <= a->s->w->node_count; to++)
            if (!addresses_can_dial(a->s->w->nodes[from], a->s->w->nodes[to])) return false;
    return true;
}

void addresses_tick(struct addresses *a)
{
    if (!a || swarm_now_ms(a->s) % POLL_MS) return;
    struct swarm *s = a->s;
    CHECK(s->w->node_count);
    for (uint8_t id = 1; id <= s->w->node_count; id++) {
        const struct sim_node *n = s->w->nodes[id];
        if (node_alive(n))
            roster_update(&a->rosters[id], node_topology(n), broker_topology_is_caught_up(node_broker(n)));
    }
    if (s->phase != PHASE_LOAD || s->is_discarding || !s->history.healthy || !addresses_are_known(a)) return;
    if (!random_percent(&a->random, CHANGE_PERCENT)) return;
    a->edited = (uint8_t)(1 + (s->address_changes % s->w->node_count));
    faults_restart(s->faults, s->w->nodes[a->edited]);
}
