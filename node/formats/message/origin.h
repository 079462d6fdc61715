/* Carries a message unchanged from a shovel to a queue of its own cluster (the shovel key dest-preserve).
 *
 * The shovel has to publish to the default exchange with the queue's name as the key, and the broker would act on headers
 * such as CC again. So the shovel packs the exchange, the routing key and the properties into headers, and the broker
 * unpacks them after it has routed the message. The packed form is never stored or sent to another process.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_MESSAGE_ORIGIN_H
#define WARREN_NODE_QUEUE_MESSAGE_ORIGIN_H

#include "base/buf.h"

struct message_origin {
    struct slice exchange, routing_key, properties;
};

/* Appends the properties to publish with. Returns false if those of `origin` cannot be decoded. Borrows `origin`. */
bool message_origin_pack(struct buf *packed, const struct message_origin *origin);
/* Fills `origin`, which then borrows from `packed`. Returns false unless message_origin_pack() could have written it. */
bool message_origin_unpack(struct slice packed, struct message_origin *origin);

#endif
