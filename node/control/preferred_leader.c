/* Decides which node should lead each Raft group. */
#include "node/control/control_internal.h"

uint8_t broker_preferred_leader(const struct broker *b, uint32_t group)
{
    const struct placed *p = topology_placed(b->params.topology, group);
    uint8_t ordered = topology_order(b->params.topology, group)->leader;
    if (ordered && memchr(p->nodes, ordered, p->count) &&
        topology_member(b->params.topology, ordered)->state == MEMBER_IN)
        return ordered;
    for (uint32_t i = 0; i < p->count; i++)
        if (topology_member(b->params.topology, p->nodes[i])->state == MEMBER_IN) return p->nodes[i];
    bool founding = !p->count && b->membership && b->params.membership->founding->node_count;
    return founding ? placement_preferred_leader(b->params.membership->founding, group) : 0;
}
