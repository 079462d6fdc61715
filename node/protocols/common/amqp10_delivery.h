/* The AMQP 1.0 message that a consumer gets, whichever protocol published it.
 *
 * Pure; any thread. Nothing here can fail. */
#ifndef WARREN_NODE_PROTOCOL_AMQP10_DELIVERY_H
#define WARREN_NODE_PROTOCOL_AMQP10_DELIVERY_H

#include "node/queue/client/session.h"
#include "node/queue/content/log_line.h"

/* Appends the payload of the transfer for a delivery from a queue: a header with first-acquirer, delivery-count and
 * the remaining time to live, the annotations, the bare message and the footer. */
void amqp10_delivery_put(struct buf *out, const struct session_delivery *delivery);

/* The same for a message of the stream named `stream`. It gets the annotation x-stream-offset. */
void amqp10_delivery_put_from_stream(struct buf *out, const struct log_message *message, struct slice stream);

/* Converts the message-annotations of a `modified` outcome, given as the items of the map, for command_modify.annotations.
 * Appends them to `out` and returns NULL, or returns a constant sentence for amqp:invalid-field: a key is not a symbol
 * that begins with "x-", or the annotations exceed the bounds in node/queue/machine/annotations.h. */
const char *amqp10_delivery_convert_annotations(struct buf *out, struct slice items);

#endif
