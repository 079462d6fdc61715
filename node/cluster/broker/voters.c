/* The placement changes long before the voters have followed it. During an alarm, a group's leader therefore tells every shard its
 * voters while they differ from the placement, so that the alarm blocks by the replicas that store the messages
 * (node/queue/port/alarms.h). The value belongs to a leadership, and leaders_set() forgets it. */
#include "node/cluster/broker/broker_internal.h"
#include "router/members.h"

static uint64_t unplaced_voters(const struct broker *b, uint32_t group);
static struct mail *voters_mail(const struct broker *b, uint32_t group);
static void tell_siblings(struct broker *b, uint32_t group);

void voters_turn(struct broker *b)
{
    if (!b->alarms.alarmed || topology_level(b->params.topology) < LEVEL_OF_VERSION_1_3) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        if (!b->hosts[group] || b->leaders[group].node != b->params.node) continue;
        uint64_t voters = unplaced_voters(b, group);
        if (voters == b->leaders[group].voters) continue;
        b->leaders[group].voters = voters;
        tell_siblings(b, group);
        for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
            if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
                broker_send_mail(b, (uint8_t)node, voters_mail(b, group));
    }
}

void voters_announce(struct broker *b, uint32_t group, uint8_t node)
{
    if (b->leaders[group].voters) broker_send_mail(b, node, voters_mail(b, group));
}

void voters_heard(struct broker *b, const struct mail *m, bool from_sibling)
{
    if (m->group >= b->params.group_count) return;
    struct leader *leader = &b->leaders[m->group];
    if (m->term != leader->term || (!from_sibling && m->node != leader->node)) return;
    leader->voters = m->voters.nodes;
    if (!from_sibling) tell_siblings(b, m->group);
}

/* Returns the servers that vote in the group, or 0 if those are the placed ones. */
static uint64_t unplaced_voters(const struct broker *b, uint32_t group)
{
    const struct placed *placed = topology_placed(b->params.topology, group);
    struct group_status status;
    uint64_t voters = 0, planned = 0;
    group_status(host_group(b->hosts[group]), &status);
    for (uint32_t i = 0; i < status.member_count; i++)
        if (status.members[i].role == GROUP_VOTER) voters |= UINT64_C(1) << (status.members[i].node % MEMBERS_MAX);
    for (uint32_t i = 0; i < placed->count; i++) planned |= UINT64_C(1) << (placed->nodes[i] % MEMBERS_MAX);
    return (voters ^ planned) & ~b->witnesses ? voters & ~b->witnesses : 0;
}

static struct mail *voters_mail(const struct broker *b, uint32_t group)
{
    struct mail *m = mail_create(MAIL_VOTERS);
    m->group = group;
    m->term = b->leaders[group].term;
    m->voters.nodes = b->leaders[group].voters;
    return m;
}

static void tell_siblings(struct broker *b, uint32_t group)
{
    for (uint16_t shard = 0; shard < b->params.shard_count; shard++)
        if (shard != b->params.shard) b->io->post(b->io->self, shard, voters_mail(b, group));
}
