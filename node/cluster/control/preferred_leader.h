/* Which nodes should lead a group (router/leader_preference.h), as a broker sees it. Thread: the shard's. */
#ifndef WARREN_NODE_CONTROL_PREFERRED_LEADER_H
#define WARREN_NODE_CONTROL_PREFERRED_LEADER_H

#include "node/cluster/control/control.h"
#include "router/leader_preference.h"

/* Reads the preference that is in effect. This parses JSON, so read it once for all groups. */
void broker_leader_preference(const struct broker *b, struct leader_preference *preference);
/* Like leader_preference_line(), but also works in a new cluster whose placement is not in the topology yet. */
void broker_leader_line(const struct broker *b, const struct leader_preference *preference, uint32_t group,
                        struct placed *line);
/* Returns true if a handover of the group would make waiting clients begin their wait for a sick node again. */
bool broker_handover_delays_replies(const struct broker *b, uint32_t group);
/* Proposes this node's cluster.preferred_leaders if the topology has another list for it. Call it every second. */
void broker_record_leader_preference(struct broker *b);

#endif
