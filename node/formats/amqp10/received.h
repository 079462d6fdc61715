/* Turns a message that arrived over AMQP 1.0 into the parts that Warren stores: its properties and body as AMQP 0-9-1
 * has them (content.h), and an envelope with everything else (envelope.h).
 *
 * Pure; any thread. Lifetime: zero it, use it for any number of messages, then call amqp10_received_close(). */
#ifndef WARREN_NODE_AMQP10_RECEIVED_H
#define WARREN_NODE_AMQP10_RECEIVED_H

#include "node/formats/amqp10/message.h"
#include "node/formats/message/properties.h"

/* The bound on the annotations, properties and application properties of a message, as sent and as converted. They
 * have to fit into one AMQP 0-9-1 frame, together with the headers that the broker adds. */
enum { AMQP10_PROPERTIES_BYTES_MAX = 112 << 10 };

/* The slices borrow from the message and from the buffers, until the next call. */
struct amqp10_received {
    struct amqp10_message message;
    struct slice properties, body, envelope; /* For struct publish_request. */
    struct amqp_properties_brief brief;      /* Of `properties`. */
    struct slice to, subject;                /* Their data is NULL if the message does not have them. */
    const char *error;                       /* A constant sentence for the client, if the message is refused. */
    struct buf converted, encoded;
};

enum amqp10_receive_result {
    AMQP10_RECEIVED,
    AMQP10_RECEIVE_MALFORMED,     /* amqp:decode-error */
    AMQP10_RECEIVE_INVALID_FIELD, /* amqp:invalid-field */
    AMQP10_RECEIVE_TOO_LARGE,     /* amqp:link:message-size-exceeded */
};

/* Parses and converts `bytes`, the payload of a complete transfer. The annotation x-cc becomes the header CC, so
 * publish_prepare() routes by it. Delivery annotations are dropped. */
enum amqp10_receive_result amqp10_receive(struct amqp10_received *received, struct slice bytes);

/* Frees the buffers. The struct can be used again afterwards. */
void amqp10_received_close(struct amqp10_received *received);

#endif
