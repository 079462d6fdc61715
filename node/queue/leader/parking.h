/* Routes a message that cannot go on to the parking queue of its source (router/parking.h), and a parked message onwards.
 * A parking queue is declared when its first message needs it.
 *
 * Thread: the shard of the source's leader. */
#ifndef WARREN_NODE_QUEUE_LEADER_PARKING_H
#define WARREN_NODE_QUEUE_LEADER_PARKING_H

#include "node/queue/leader/forward_message.h"

/* Returns true if the message, whose vhost still exists, is parked instead of discarded when it has no route. */
bool parking_accepts(const struct host *h, const struct forward_message *m);

/* These do the work of forward_message_route(), and set `m->detail`. `route` must be empty. The first returns
 * FORWARD_WAY_UNDECLARED if the parking queue is missing, and FORWARD_WAY_NONE if the source queue is deleted and unknown. */
enum forward_way parking_route(struct forward_message *m, struct host *h, enum parked_reason why, struct route *route);
/* For a dead letter with `death.has_own_queue` whose vhost still exists. */
enum forward_way parking_route_jms(struct forward_message *m, struct host *h, struct route *route,
                                   enum removal_reason *reason);
/* For PENDING_RESUMED. A message that still has no route returns to its parking queue. */
enum forward_way parking_route_resumed(struct forward_message *m, struct host *h, struct route *route);

/* Asks for the parking queue after FORWARD_WAY_UNDECLARED. Returns false if the topology would refuse it, as it does at
 * the vhost's limit of queues. */
bool parking_declare(const struct forward_message *m, struct host *h);

/* Adds the headers of a parked message, or prepares it for being sent on, as the `detail` of its lane to the queue `target` says. `target` is
 * NULL for a lane to exchanges. */
void parking_compose(struct forward_message *m, const struct host *h, uint8_t detail, const struct queue_record *target);

/* Finds where sending on takes a message of the queue `parking`. `d` is the composed message, with its vhost. Returns
 * true, and fills `route`, if there is such a place. */
bool parking_find_destination(struct topology *t, struct slice parking, struct death *d, struct route *route);

#endif
