/* A message of AMQP 0-9-1 as one of AMQP 1.0, and back.
 *
 *     0-9-1                                    AMQP 1.0
 *     delivery mode, priority, expiration      header: durable, priority, ttl
 *     exchange, routing key, type              annotations x-exchange, x-routing-key, x-basic-type
 *     headers x-...                            annotations of the same names
 *     header x-death                           annotation x-opt-deaths (deaths.h)
 *     message id, correlation id, user id,     properties of the same names; the user id is binary, the two content
 *     content type, content encoding             ones are symbols
 *     reply-to q                               reply-to /queues/q, percent-encoded
 *     timestamp, app id                        creation time in ms, group id
 *     other headers                            application properties
 *     body                                     one data section; with type `amqp-1.0` the sections that it is
 *
 * Other tables, arrays and decimals in headers, and the cluster id, have no place: several clients of the stream protocol fail
 * on a message with lists or maps in its annotations. Integers are an int wherever they fit, which all of them read.
 * Deliveries from other queues (outgoing.h) keep the types of integers.
 *
 * Pure; any thread; no allocation but for the growth of the buf. */
#ifndef WARREN_NODE_AMQP10_CONTENT_H
#define WARREN_NODE_AMQP10_CONTENT_H

#include "base/buf.h"

struct amqp10_content {
    struct slice exchange, routing_key; /* at most 255 bytes each; data NULL: the message does not say */
    struct slice properties;            /* flags and values, as in a header frame */
    struct slice body;
    struct slice envelope; /* envelope.h; may be empty */
};

enum {
    AMQP10_LOST = 1,   /* something has no place in AMQP 1.0 */
    AMQP10_CHANGED = 2 /* nothing is lost, but something will come back as another type: a short as an int, say */
};

/* Appends the message. Returns bits of the above; 0: amqp10_content_read() gives the same properties again (the order of
 * headers aside). Else who wants them as they were keeps them. If the envelope has a bare message, that is appended
 * unchanged, and the result is 0. */
unsigned amqp10_content_put(struct buf *b, const struct amqp10_content *c);

/* Cannot fail: what is not a message of AMQP 1.0 is a body without properties. `more_headers`, entries of a table, go in
 * front of the message's own. `scratch` is cleared first; `c` borrows from it and from the message. */
void amqp10_content_read(struct slice message, struct slice more_headers, struct buf *scratch,
                         struct amqp10_content *c);

#endif
