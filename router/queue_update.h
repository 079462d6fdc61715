/* Changing the arguments of a queue in place, from LEVEL_OF_VERSION_1_3 on.
 *
 * The change reaches the queue's group as one of a policy does, so it is limited to what a policy can change. The record keeps
 * the previous arguments, and a declaration may have either set. Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_QUEUE_UPDATE_H
#define WARREN_ROUTER_QUEUE_UPDATE_H

#include "router/topology.h"

/* Appends the arguments that `queue` has after a change to `given`: those, and the omitted ones that say what kind of queue it is. */
void queue_update_complete(const struct queue_record *queue, struct slice given, struct buf *arguments);

/* Returns false, and fills `r`, if the completed `arguments` differ from the queue's in one that cannot change. This is called before
 * a change is proposed and never when it is applied, so that a later version can allow more. */
bool queue_update_check(const struct queue_record *queue, struct slice arguments, struct topology_result *r);

/* Returns true if a declaration with the `given` arguments agrees with `arguments` in all that is always compared. */
bool queue_update_is_equivalent(const struct topology *t, struct slice given, struct slice arguments);

/* Applies or examines TOPOLOGY_QUEUE_ARGUMENTS. */
void queue_update_apply(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r);

#endif
