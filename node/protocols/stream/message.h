/* What a Publish carries: messages, or batches of them, each of which is an entry of a chunk as it stands.
 *
 *     version 1: be64 publishing id | entry         version 2: be64 publishing id | text filter value | plain entry
 *     entry:     be32 size (bit 31 clear) | message
 *                u8 0x80 | compression << 4, be16 messages, be32 plain size, be32 size | (be32 size | message) ...
 *
 * Messages are AMQP 1.0 (node/formats/amqp10), or anything else: nobody looks. A batch is passed on as it came, whatever its
 * compression. Pure; any thread; no allocation. */
#ifndef WARREN_NODE_STREAM_MESSAGE_H
#define WARREN_NODE_STREAM_MESSAGE_H

#include "base/buf.h"
#include "base/reader.h"

enum { STREAM_BATCH_PLAIN_MAX = 64 << 20 /* bytes of a batch when its compression is undone */ };

enum stream_compression { STREAM_PLAIN, STREAM_GZIP, STREAM_SNAPPY, STREAM_LZ4, STREAM_ZSTD, STREAM_USERS_OWN = 7 };

struct stream_message {
    uint64_t id;
    struct slice filter; /* data NULL: none */
    struct slice entry;  /* as it goes into a chunk */
    struct slice bytes;  /* the message; of a batch all of them, each behind its be32 size unless they are compressed */
    uint32_t messages;   /* in the entry; 0: a bad batch, which is answered with code 17 */
    uint8_t compression; /* enum stream_compression, of a batch */
    bool batch;
};

/* struct reader r = reader_of(frame.bytes); while (stream_message_next(&r, frame.version, &m)) ... False: the end, or
 * r.failed. */
bool stream_message_next(struct reader *r, uint16_t version, struct stream_message *m);
/* The same of a chunk's data: entries without ids and filter values. */
bool stream_entry_next(struct reader *r, struct stream_message *m);
/* Appends the entry of a valid message, as it is stored. */
void stream_entry_put(struct buf *b, const struct stream_message *m);

#endif
