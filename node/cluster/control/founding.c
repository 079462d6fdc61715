/* What the configuration says of a new cluster, written down in the topology by its first leader. */
#include "node/cluster/control/control_internal.h"

static void write_members(struct broker *b, const struct membership_params *p)
{
    struct slice none = {0};
    for (uint32_t i = 0; i < p->founding->node_count; i++) {
        uint8_t node = p->founding->nodes[i];
        const char *address = p->addresses[node];
        if (topology_member(b->params.topology, node)->state != MEMBER_UNKNOWN) continue;
        struct topology_command c = member_tell_command(node, none, slice_str(address ? address : ""), none, none);
        question_housekeeping(b, &c);
    }
}

static void write_placement(struct broker *b, const struct membership_params *p)
{
    for (uint32_t g = 0; g < b->params.group_count; g++) {
        struct group_member members[GROUP_MEMBERS_MAX];
        struct placed placed = {0};
        for (uint32_t i = 0, count = placement_members(p->founding, g, members); i < count; i++)
            if (!broker_is_witness(b, members[i].node)) placed.nodes[placed.count++] = members[i].node;
        if (topology_placed(b->params.topology, g)->count || !placed.count) continue;
        struct topology_command c = members_place_command(g, &placed);
        question_housekeeping(b, &c);
    }
}

bool founding_write_down(struct broker *b, const struct membership_params *p)
{
    if (topology_members_seeded(b->params.topology) || !p->founding->node_count) return false;
    write_members(b, p);
    write_placement(b, p);
    struct topology_command c = members_seeded_command(p->founding->replicas);
    question_housekeeping(b, &c);
    return true;
}
