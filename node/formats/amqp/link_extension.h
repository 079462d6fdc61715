/* Warren's extension of AMQP 0-9-1 for shovels and federation links. node/queue/machine/link_port.h describes its effects.
 *
 * A link names itself in its client properties, which other brokers ignore. A broker that applies the extension says so
 * in the reserved field of connection.open-ok, because only then does it know its feature level for certain. After
 * a basic.nack, the link resumes by repeating confirm.select. */
#ifndef WARREN_NODE_AMQP_LINK_EXTENSION_H
#define WARREN_NODE_AMQP_LINK_EXTENSION_H

#include "base/buf.h"
#include "base/reader.h"

#define AMQP_LINK_EXTENSION "warren_links"
/* A client property: an integer other than 0 that is the same for all connections of one link. */
#define AMQP_LINK_ID "warren_link_id"

/* A client property of a link whose owner is no administrator. Its value is ignored. */
#define AMQP_LINK_UNPRIVILEGED "warren_link_unprivileged"

/* A client property of a link that can let its source park a message. The value is ignored. A broker that can do that
 * replies with AMQP_LINK_EXTENSION_PARKING in place of AMQP_LINK_EXTENSION, and then accepts the method basic.park. */
#define AMQP_LINK_PARKS "warren_link_parks"
#define AMQP_LINK_EXTENSION_PARKING "warren_links parking"
/* An AMQP 1.0 broker has this capability instead. The outcome is `modified`, with the fields of basic.park as annotations. */
#define AMQP_LINK_PARKING_CAPABILITY "warren:parking"
#define AMQP_LINK_PARK_DESTINATION "x-warren-park"
#define AMQP_LINK_PARK_UNROUTABLE "x-warren-unroutable"

/* A capability of an AMQP 1.0 broker: it tells a link if a refused message exceeds max-length-bytes. */
#define AMQP_LINK_SIZE_CAPABILITY "warren:size-check"

/* An argument of a passive queue.declare. For a stream, the reply's queue name is AMQP_LINK_STREAM_REPLY, followed by
 * the stream's ID and its next offset in hexadecimal. The numbers of its fork point and its restart point may follow
 * (node/queue/machine/fork_point.h). With AMQP_LINK_REPLAYS, an ordinary queue's replay log counts as a stream. */
#define AMQP_LINK_STREAM_END "x-warren-stream-end"
#define AMQP_LINK_REPLAYS "x-warren-replays"
/* With this argument too, the offset is that of the last batch. The reply confirms that with a message count of 1. */
#define AMQP_LINK_LAST_BATCH "x-warren-last-batch"
/* The link's next offset. If the stream has gaps from there on, the reply ends with the bounds of one gap of their total
 * size, because a queue name is too short for all of them. */
#define AMQP_LINK_OFFSET "x-warren-offset"
#define AMQP_LINK_STREAM_REPLY "amq.stream-end."
/* This may follow, with the ID and the end of some histories before the previous one, newest first. */
#define AMQP_LINK_FORMER ".h"
/* The reply ends with this if the stream is compacted, or if its length includes aborted records. */
#define AMQP_LINK_COMPACTED ".compacted"
/* Over AMQP 1.0, the attach frame of a stream has the same text in this property, with the offset of the link's first
 * message in place of the stream's next offset. */
#define AMQP_LINK_STREAM_PROPERTY "warren:stream"
enum { AMQP_LINK_STREAM_DIGITS = 16 /* of each number */ };

/* Appends that text. `points` is the text of the state machine's reply to a seek. */
static inline void amqp_link_put_stream_reply(struct buf *out, uint64_t stream, uint64_t offset, struct slice points)
{
    buf_printf(out, AMQP_LINK_STREAM_REPLY "%0*llx%0*llx", AMQP_LINK_STREAM_DIGITS, (unsigned long long)stream,
               AMQP_LINK_STREAM_DIGITS, (unsigned long long)offset);
    for (struct reader r = reader_of(points); reader_left(&r) >= sizeof(uint64_t);)
        buf_printf(out, "%0*llx", AMQP_LINK_STREAM_DIGITS, (unsigned long long)reader_le64(&r));
}

/* Appends as many of the former histories in that reply as fit into a queue name. */
static inline void amqp_link_put_former_histories(struct buf *out, struct slice histories)
{
    enum { NUMBERS_MAX = 4 };
    struct reader r = reader_of(histories);
    if (histories.size) buf_printf(out, AMQP_LINK_FORMER);
    for (unsigned i = 0; i < NUMBERS_MAX && reader_left(&r); i++)
        buf_printf(out, "%0*llx", AMQP_LINK_STREAM_DIGITS, (unsigned long long)(reader_le64(&r) & INT64_MAX));
}

/* The largest frame that a broker takes from a link. It leaves room for the headers that were added to a message since
 * it was published, and stays below NET_KEPT_MAX. */
static inline uint32_t amqp_link_frame_max(uint32_t frame_max)
{
    enum { ADDED_HEADERS_MAX = 16 << 10, FRAME_LIMIT = 255 << 10 };
    if (!frame_max || frame_max >= FRAME_LIMIT) return frame_max;
    return frame_max + ADDED_HEADERS_MAX < FRAME_LIMIT ? frame_max + ADDED_HEADERS_MAX : FRAME_LIMIT;
}

#endif
