/* The envelope of a stored message: what its AMQP 0-9-1 properties and its body do not say about its AMQP 1.0 form
 * (docs/internals/decisions/0037-amqp10-messages.md).
 *
 *     u8 version | counted items of the message annotations | piece ...
 *     piece: counted bytes | varint number of body bytes that follow them
 *
 * The pieces, with the body's bytes put back between them, are the bare message and the footer. An envelope without
 * pieces belongs to a message from another protocol, to which a consumer has added annotations.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_ENVELOPE_H
#define WARREN_NODE_AMQP10_ENVELOPE_H

#include "node/formats/amqp10/message.h"

enum { AMQP10_ENVELOPE_VERSION = 1 };

struct amqp10_envelope {
    struct slice annotations, pieces;
};

/* Appends the envelope of `message`. It belongs to the body that amqp10_content_read() returns for that message. */
void amqp10_envelope_put(struct buf *b, const struct amqp10_message *message);

/* Appends an envelope with these parts. */
void amqp10_envelope_encode(struct buf *b, const struct amqp10_envelope *envelope);

/* Returns false, with empty parts, unless `bytes` are an envelope of a known version for a body of `body_size` bytes.
 * The parts borrow from `bytes`. */
bool amqp10_envelope_read(struct slice bytes, size_t body_size, struct amqp10_envelope *envelope);

/* Appends the bare message and the footer. `envelope` must have been read for the size of `body`. */
void amqp10_envelope_put_bare(struct buf *b, const struct amqp10_envelope *envelope, struct slice body);

/* Appends the envelope for the same message with `new_body`. Data becomes one data section. Returns false if the message has
 * no body, or if that is an encoded value or sequence and `new_body` is not. Appends nothing for an empty envelope. */
bool amqp10_envelope_put_for_body(struct buf *b, struct slice bytes, struct slice body, struct slice new_body);

#endif
