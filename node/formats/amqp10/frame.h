/* The frames of AMQP 1.0, for servers and clients.
 *
 *     protocol header: "AMQP" | u8 layer | 1 | 0 | 0
 *     frame:           be32 size | u8 offset of the body, in words | u8 type | be16 channel | performative | payload
 *
 * Pure; any thread. Decoded frames borrow from the input. Source: OASIS AMQP 1.0, parts 2.2, 2.3 and 5.3. */
#ifndef WARREN_NODE_AMQP10_FRAME_H
#define WARREN_NODE_AMQP10_FRAME_H

#include "node/formats/amqp10/performative.h"

enum {
    AMQP10_PROTOCOL_HEADER_SIZE = 8,
    AMQP10_FRAME_HEADER_SIZE = 8,
    AMQP10_FRAME_MAX_MIN = 512, /* The smallest max-frame-size that a peer may ask for. */
};

enum amqp10_layer { AMQP10_LAYER_AMQP = 0, AMQP10_LAYER_TLS = 2, AMQP10_LAYER_SASL = 3 };

enum amqp10_frame_result {
    AMQP10_FRAME_OK,
    AMQP10_FRAME_INCOMPLETE,
    AMQP10_FRAME_TOO_LARGE,   /* `size` and `channel` are set. */
    AMQP10_FRAME_MALFORMED,   /* The frame's header is invalid. */
    AMQP10_FRAME_UNDECODABLE, /* The header is valid, but the performative is not. */
};

struct amqp10_frame {
    uint32_t size; /* Of the whole frame. */
    uint16_t channel;
    struct amqp10_performative performative; /* Its code is AMQP10_EMPTY in a heartbeat. */
    struct slice payload;
};

/* Returns the layer that a protocol header of version 1.0.0 asks for, or -1 if `bytes` does not begin with one. */
int amqp10_protocol_header_read(struct slice bytes);
void amqp10_protocol_header_put(struct buf *out, enum amqp10_layer layer);

/* Decodes the frame at the start of `bytes`. A frame above `frame_max` is reported as soon as its header is there. */
enum amqp10_frame_result amqp10_frame_read(struct slice bytes, uint32_t frame_max, struct amqp10_frame *frame);

/* Appends a frame without payload. Its type, AMQP or SASL, follows from the performative. */
void amqp10_frame_put(struct buf *out, uint16_t channel, const struct amqp10_performative *performative);

/* Appends one transfer frame of at most `frame_max` bytes with as much of `payload` as fits, and sets its `more` if
 * some is left. Returns the number of payload bytes in it. `frame_max` is at least AMQP10_FRAME_MAX_MIN, and the
 * transfer's own fields must take less than that. */
size_t amqp10_frame_put_transfer(struct buf *out, uint16_t channel, const struct amqp10_transfer *transfer,
                                 struct slice payload, uint32_t frame_max);
/* The same for a payload of `size` bytes, of which the caller sends the returned number next. */
size_t amqp10_frame_put_transfer_head(struct buf *out, uint16_t channel, const struct amqp10_transfer *transfer,
                                      size_t size, uint32_t frame_max);

#endif
