/* Keeps an upgrade from deleting the messages of streams that have had the retention rules of version 1.0.
 *
 * Under those rules, a topic's segment.ms has no effect without compaction, and a stream has no policy if one for queues
 * outranks its own. Version 1.2 let a cluster keep them, so they hold until feature level 16. The entry that reaches that level
 * rewrites the definitions to mean the same under today's rules.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_RETENTION_UPGRADE_H
#define WARREN_ROUTER_RETENTION_UPGRADE_H

#include "router/topology.h"

/* Returns true while the streams have the rules of version 1.0. */
bool retention_has_old_rules(const struct topology *t);

/* Call it when the cluster's settings may have changed, and after a restore from a snapshot. */
void retention_update_rules(struct topology *t);

/* What retention_note_upgrade() has to know about the time before the change. */
struct retention_origin {
    uint16_t level;
    bool has_old_rules;
    bool defaults_to_old_rules; /* The data has them unless the operator has chosen others. */
};

/* Call it before the feature level rises, or before another cluster takes over these definitions. */
struct retention_origin retention_origin_of(const struct topology *t);

/* Call it after that change, within the same entry. The caller then calls policy_changed(). */
void retention_note_upgrade(struct topology *t, struct retention_origin origin);

#endif
