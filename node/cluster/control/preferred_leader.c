#include "node/cluster/control/preferred_leader.h"

#include "node/cluster/control/control_internal.h"
#include "node/queue/leader/meta_wait.h"

void broker_leader_preference(const struct broker *b, struct leader_preference *preference)
{
    leader_preference_read(b->params.topology, broker_placement_tag(b), preference);
}

void broker_leader_line(const struct broker *b, const struct leader_preference *preference, uint32_t group,
                        struct placed *line)
{
    leader_preference_line(b->params.topology, preference, group, line);
    if (topology_placed(b->params.topology, group)->count || !b->membership) return;
    line->nodes[0] = placement_preferred_leader(b->params.membership->founding, group);
    line->count = line->nodes[0] != 0;
}

uint8_t broker_preferred_leader(const struct broker *b, uint32_t group)
{
    struct leader_preference preference;
    struct placed line;
    broker_leader_preference(b, &preference);
    broker_leader_line(b, &preference, group, &line);
    return line.count ? line.nodes[0] : 0;
}

bool broker_handover_delays_replies(const struct broker *b, uint32_t group)
{
    return b->hosts[group] && meta_wait_is_overdue(b->hosts[group]);
}

void broker_record_leader_preference(struct broker *b)
{
    if (b->params.shard || !b->membership || !b->leaders[0].node || !broker_topology_is_caught_up(b)) return;
    const char *configured = b->params.membership->preferred_leaders;
    struct buf scratch = {0};
    struct topology_command command;
    if (leader_preference_record(b->params.topology, b->params.node, configured ? configured : "", &scratch, &command))
        question_housekeeping(b, &command);
    buf_close(&scratch);
}
