/* The witness's part in membership and placement (docs/internals/decisions/0034-witness.md).
 *
 * A placement lists only servers, which hold the messages. The witness is an additional voter of the meta group and of
 * every queue group that should have more than one replica. */
#include "node/cluster/control/control_internal.h"

void witness_record(struct broker *b)
{
    const struct topology *t = b->params.topology;
    if (!topology_level_is_supported(t)) return;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(t, node);
        if (!broker_is_witness(b, node) || m->witness || !member_is_current(m)) continue;
        /* The epoch tells the present holder of a reused ID from an earlier one. */
        if (!b->io->connected(b->io->self, node) || b->io->peer_epoch(b->io->self, node) < member_first_epoch(m))
            continue;
        struct topology_command c = member_witness_command(t, node);
        control_propose(b, &c);
    }
}

static void order_count(struct broker *b, uint32_t group, uint32_t count)
{
    struct topology_command c = members_count_replicas_command(group, (uint8_t)count);
    control_propose(b, &c);
}

/* Orders outlast the queues and servers that they were given for, and could later leave a group on one disk or in one data
 * centre without a report. */
void witness_lift_orders(struct broker *b, uint32_t usual)
{
    const struct topology *t = b->params.topology;
    if (!topology_witness(t)) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct placement_order order = *topology_order(t, group);
        if (order.without || order.count == 1) order_count(b, group, 0); /* This clears the order. */
        /* A queue that asks for one replica and was given more must not return to one. */
        if (order.count > 1 && (order.without || order.count < usual))
            order_count(b, group, order.count > usual ? order.count : usual);
    }
}

static uint8_t find_witness(const struct broker *b, bool (*qualifies)(const struct member *m))
{
    for (unsigned node = 1; b->witnesses && node < MEMBERS_MAX; node++)
        if (broker_is_witness(b, node) && qualifies(topology_member(b->params.topology, node))) return node;
    return 0;
}

struct placed witness_wanted_voters(const struct broker *b, uint32_t group, const struct report *r)
{
    struct placed voters = *topology_placed(b->params.topology, group);
    /* A witness that leaves stays in the meta group until the end, to learn of its removal. */
    uint8_t witness = find_witness(b, group ? member_counts : member_is_current);
    uint32_t replicas = broker_wanted_replicas(b, group);
    if (!witness || !voters.count || voters.count == PLACED_MAX || memchr(voters.nodes, witness, voters.count))
        return voters;
    /* Other moves must not wait for a witness that is down. */
    if (!report_has_member(r, witness) && !b->io->connected(b->io->self, witness)) return voters;
    /* A group that has lost all servers but one keeps the witness, and thus stays in degraded mode. A new leader of the
     * meta group does not know the wanted number at first, and changes nothing. */
    bool is_wanted = !group || voters.count > 1 || replicas > 1 || (!replicas && report_has_member(r, witness));
    if (is_wanted) voters.nodes[voters.count++] = witness;
    return voters;
}

/* In the other order, a group that shrinks to one replica would pass through degraded mode. */
uint8_t witness_first_to_remove(const struct broker *b, const struct report *r, const struct placed *wanted,
                                uint8_t server)
{
    for (uint32_t i = 0; i < r->count; i++) {
        uint8_t node = r->members[i].node;
        if (broker_is_witness(b, node) && !memchr(wanted->nodes, node, wanted->count)) return node;
    }
    return server;
}

/* A node that has just joined learns of a new group only when it has a replica of the meta group. */
static bool can_found(const struct broker *b, const struct placement_plan *plan, uint8_t node)
{
    return plan->here[node] && group_has_member(host_group(b->hosts[0]), node);
}

/* Returns whether the founders that witness_complete_founders() would choose could elect a leader now. */
static bool founders_have_majority(const struct broker *b, const struct placement_plan *plan, uint32_t group,
                                   uint8_t witness)
{
    uint32_t wanted = placement_wanted(plan, group);
    uint32_t servers = 0;
    uint32_t running = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (!plan->eligible[node] || plan->wants[group].without >> node & 1) continue;
        servers++;
        running += can_found(b, plan, node);
    }
    uint32_t voters = (servers < wanted ? servers : wanted) + 1;
    return running >= wanted || running + can_found(b, plan, witness) > voters / 2;
}

void witness_adjust_plan(const struct broker *b, struct placement_plan *plan)
{
    struct group_want *wants = plan->wants;
    uint32_t servers = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (broker_is_witness(b, node)) plan->eligible[node] = plan->meta[node] = false;
        servers += plan->eligible[node];
    }
    uint8_t witness = find_witness(b, member_counts);
    if (!witness) return;
    for (uint32_t group = 1; group < plan->group_count; group++) {
        uint8_t count = wants[group].count;
        /* The witness breaks a tie, so it helps only a group with an even number of servers. */
        if (count > 1 && count % 2 && count < servers) wants[group].count++;
        /* After a forced recovery, the absent nodes never return. A group that began on them would be lost at once. */
        if (!topology_group_is_there(b->params.topology, group) && wants[group].born)
            wants[group].born = founders_have_majority(b, plan, group, witness);
    }
}

/* A group that began on the running servers alone would confirm messages with too few copies, without being degraded. */
void witness_complete_founders(const struct broker *b, const struct placement_plan *plan, uint32_t group,
                               struct group_placement *founders)
{
    uint8_t witness = find_witness(b, member_counts);
    uint32_t wanted = placement_wanted(plan, group);
    if (!witness) return;
    for (unsigned node = 1; node < MEMBERS_MAX && founders->count < wanted; node++)
        if (plan->eligible[node] && !plan->here[node] && !(plan->wants[group].without >> node & 1))
            founders->nodes[founders->count++] = node;
    /* The topology adds the witness to two or more founders. The next plan takes it out of this placement again. */
    if (founders->count == 1 && wanted > 1) founders->nodes[founders->count++] = witness;
}
