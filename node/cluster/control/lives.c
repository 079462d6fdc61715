/* The leader of the meta group tells the topology which processes run (router/lives.h): itself and whom it has a link
 * with. A link is enough: whoever answered on it lived at the same time as this process. */
#include "router/lives.h"
#include "node/cluster/control/control_internal.h"
#include "replication/group/ancestry.h"
#include "router/members.h"
#include "router/skipped_ids.h"

bool broker_topology_is_caught_up(const struct broker *b)
{
    return topology_life(b->params.topology, b->params.node, b->epoch) != LIFE_UNKNOWN;
}

static uint32_t epoch_of(const struct broker *b, uint8_t node)
{
    if (node == b->params.node) return b->epoch;
    return b->io->connected(b->io->self, node) ? b->io->peer_epoch(b->io->self, node) : 0;
}

static void propose(void *arg, uint8_t node, uint32_t epoch)
{
    struct topology_command c = life_seen_command(node, epoch);
    control_propose(arg, &c);
}

void lives_tick(struct broker *b)
{
    uint32_t epochs[LIVES_MAX] = {0};
    if (!control_is_here(b)) return;
    for (uint8_t node = 1; node < LIVES_MAX; node++) epochs[node] = epoch_of(b, node);
    lives_seen_together(b->params.topology, epochs, propose, b);
}

/* A leader that has just restarted may run on a copy of its disk, and so may those that have elected it. A single node's queue
 * groups cannot outlive its meta group. */
void lives_begin_term(struct broker *b)
{
    const struct topology *t = b->params.topology;
    bool has_peers = topology_member_count(t) > 1;
    if (control_is_here(b) && !broker_topology_is_caught_up(b) && has_peers && topology_level_is_supported(t)) {
        uint64_t history = ancestry_id_at(group_ancestry(host_group(b->hosts[0])), UINT64_MAX);
        struct topology_command skip = skipped_ids_command(history, 0);
        control_propose(b, &skip);
    }
    lives_tick(b);
}
