/* Checks the permission of an MQTT will, or of a schedule's owner, again when the message is published. Thread: the broker's shard. */
#ifndef WARREN_NODE_QUEUE_LEADER_WILL_PERMISSION_H
#define WARREN_NODE_QUEUE_LEADER_WILL_PERMISSION_H

#include "base/slice.h"

struct broker;

/* Returns true if the stored content of a pending message is a will whose user has been deleted, or may no longer publish
 * it according to the registry. will_backends.h asks the external backends. */
bool will_is_revoked(struct broker *b, struct slice vhost, struct slice stored);

/* The same for the owner of a schedule (router/link_owner.h). An empty owner may do everything, and that of a token keeps its grant. */
bool schedule_is_revoked(struct broker *b, struct slice owner, struct slice vhost, struct slice exchange, struct slice routing_key);

#endif
