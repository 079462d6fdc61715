/* Which nodes the operator prefers as leaders.
 *
 * Nodes that disagreed would pass leaderships back and forth, so the preference is read from the topology alone. Each
 * node records its cluster.preferred_leaders there. The list in effect is the global parameter preferred_leaders, or
 * else the record of the member with the lowest ID. A list whose items match no member is skipped, because it has come
 * from another cluster with definitions, a backup or a promotion.
 *
 * Pure. Thread: the owner's shard. */
#ifndef WARREN_ROUTER_LEADER_PREFERENCE_H
#define WARREN_ROUTER_LEADER_PREFERENCE_H

#include "router/json.h"
#include "router/members.h"

#define LEADER_PREFERENCE_PARAMETER "preferred_leaders"
struct leader_preference {
    bool any;                    /* Some node has a weight. */
    uint8_t weight[MEMBERS_MAX]; /* by node: highest for the list's first item, and 0 if no item matches */
};

/* Reads the preference that is in effect. `placement_tag` is as in router/zones.h. */
void leader_preference_read(const struct topology *t, const char *placement_tag, struct leader_preference *preference);
/* Returns a new object with the `source` and the `items` of the list in effect, and with the `unmatched` items of that
 * list and of those that were skipped. */
json_t *leader_preference_describe(const struct topology *t, const char *placement_tag);
/* Checks a value for the global parameter. Returns ERR_INVALID with the reason in `err`. Unknown names are valid. */
int leader_preference_check(struct slice value, struct err *err);
/* Returns true and fills `command` if the record of `node` differs from its `configured` list and can be changed now.
 * The command borrows from `scratch`, which must be empty and which the caller closes. */
bool leader_preference_record(const struct topology *t, uint8_t node, const char *configured, struct buf *scratch,
                              struct topology_command *command);
/* Fills `line` with the replicas that may lead the group, best first: the one that an operator has chosen, then by
 * weight, then in the order of placement. Drained nodes and the witness are left out. */
void leader_preference_line(const struct topology *t, const struct leader_preference *preference, uint32_t group,
                            struct placed *line);

#endif
