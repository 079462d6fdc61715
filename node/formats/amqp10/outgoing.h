/* Builds the AMQP 1.0 message for a consumer: a header and annotations that reflect what the broker has done with the
 * message, followed by the bare message.
 *
 * Pure; any thread. Nothing here can fail. */
#ifndef WARREN_NODE_AMQP10_OUTGOING_H
#define WARREN_NODE_AMQP10_OUTGOING_H

#include "node/formats/amqp10/content.h"

struct amqp10_outgoing {
    bool is_for_storage; /* It becomes an entry of a stream, so its header says nothing about deliveries. */
    bool is_redelivered;
    bool expires; /* `time_left_ms` limits the ttl in the header. */
    bool is_from_stream;
    uint64_t delivery_count, time_left_ms, stream_offset;
};

/* Appends the message. The bare message is the publisher's if the envelope has one, and is converted otherwise. */
void amqp10_outgoing_put(struct buf *b, const struct amqp10_content *content, const struct amqp10_outgoing *outgoing);

/* Appends an entry of a stream with the annotation x-stream-offset. An entry that is not an AMQP 1.0 message becomes a
 * data section. An entry that has no exchange or routing key gets the default exchange and `stream`. */
void amqp10_outgoing_put_entry(struct buf *b, struct slice entry, struct slice stream, uint64_t offset);

#endif
