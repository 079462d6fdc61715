/* Publishes the occurrences of a group's recurring messages, and keeps those messages in line with the definitions of schedules
 * (docs/internals/decisions/0075-schedules.md). Nothing here has to survive a change of leader.
 *
 * Thread: the group's shard, while the host leads. The state begins zeroed. */
#ifndef WARREN_NODE_LEADER_SCHEDULES_H
#define WARREN_NODE_LEADER_SCHEDULES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"

struct host;

struct schedules {
    uint64_t changes;    /* queue_machine_recurring_changes() at the last check for occurrences */
    uint64_t check_ms;   /* the wall time of the next one */
    uint64_t warned_ms;  /* when a stalled schedule was last logged */
    uint64_t registry;   /* for registry_changes_follow() */
    bool must_compare;   /* The messages may differ from the definitions. */
    uint64_t compare_ms; /* not before this time */
    uint64_t ticket;     /* broker_topology_ticket() */
    bool has_ticket, is_confirmed;
    struct map_u64 foreign; /* the hashes of other groups' definitions, which need not be parsed again */
};

/* Proposes what is due. */
void schedules_turn(struct host *h);
/* Follows the definitions, and wakes the host for what is due soon. Call it a few times a second. */
void schedules_tick(struct host *h);
/* Returns the time of the next turn that is needed, or UINT64_MAX if a tick comes early enough. */
uint64_t schedules_deadline_ms(const struct host *h);
/* Frees the state's memory. */
void schedules_close(struct schedules *s);

#endif
