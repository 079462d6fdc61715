/* What a stop of this node, or the loss of another one for good, would cost. */
#include "node/runtime/shard/redundancy.h"
#include "node/runtime/shard/shard_internal.h"
#include "router/members.h"
#include "router/zones.h"

uint32_t shard_replicas(struct shard *s, uint32_t group, uint8_t nodes[static GROUP_MEMBERS_MAX])
{
    const struct placed *placed = topology_placed(engine_topology(s->engine), group);
    struct group_member members[GROUP_MEMBERS_MAX];
    uint32_t count = placed->count;
    for (uint32_t i = 0; i < count && i < GROUP_MEMBERS_MAX; i++) nodes[i] = placed->nodes[i];
    if (count) return count;
    count = placement_members(&s->settings->placement, group, members); /* not written down yet */
    uint32_t servers = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!broker_is_witness(shard_broker(s), members[i].node)) nodes[servers++] = members[i].node;
    return servers;
}

struct count {
    uint8_t node;
    uint32_t critical, stuck;
};

/* Until its election timeout is over a leader does not know that it has lost its majority. */
static bool leads_a_minority(struct shard *s, uint32_t group)
{
    const struct group *g = engine_group(s->engine, group);
    uint32_t voters = 0, up = 0;
    if (!g || broker_leader(shard_broker(s), group) != s->settings->node) return false;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        if (!group_has_voter(g, (uint8_t)node)) continue;
        voters++;
        up += shard_peer_connected(s, (uint8_t)node);
    }
    return up < voters / 2 + 1;
}

/* Returns the group's placement, and the witness if it votes there. */
static uint64_t planned_voters(struct shard *s, uint32_t group, uint8_t witness)
{
    uint8_t nodes[GROUP_MEMBERS_MAX];
    uint32_t count = shard_replicas(s, group, nodes);
    const struct group *g = engine_group(s->engine, group);
    uint64_t voters = 0;
    for (uint32_t i = 0; i < count; i++) voters |= UINT64_C(1) << nodes[i];
    if (witness && (g ? group_has_voter(g, witness) : count > 1)) voters |= UINT64_C(1) << witness;
    return voters;
}

static uint64_t connected_among(const struct shard *s, uint64_t nodes)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (nodes >> node & 1 && !shard_peer_connected(s, (uint8_t)node)) nodes &= ~(UINT64_C(1) << node);
    return nodes;
}

/* Only the shard that has a group knows whom its replicas are linked to. */
static void look(struct shard *s, void *arg)
{
    struct count *c = arg;
    uint64_t node = UINT64_C(1) << c->node;
    uint8_t witness = redundancy_of(s).witness;
    for (uint32_t group = s->id; group < s->settings->placement.group_count; group += s->settings->shard_count) {
        uint64_t voters = planned_voters(s, group, witness);
        if (!(voters & node) || broker_group_is_disused(shard_broker(s), group)) continue;
        c->critical +=
            voters != node && !zone_group_survives(voters, connected_among(s, voters & ~node),
                                                   shard_broker(s)->witnesses, !s->settings->forbids_degraded);
        /* Not by counting places: a recovered group has fewer members. */
        c->stuck += !broker_leader(shard_broker(s), group) || leads_a_minority(s, group);
    }
}

static struct count look_at(struct node *n, uint8_t node)
{
    struct count c = {.node = node};
    for (uint16_t id = 0; id < node_settings(n)->shard_count; id++) shard_call_any(node_shard(n, id), look, &c);
    return c;
}

uint32_t node_critical_groups(struct node *n)
{
    return look_at(n, node_settings(n)->node).critical;
}

uint32_t node_stuck_groups(struct node *n, uint8_t node)
{
    return look_at(n, node).stuck;
}
