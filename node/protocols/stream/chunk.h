/* What readers get: a stream chunk, 48 bytes and then entries (message.h), made of neighbouring ranges of a log.
 *
 *      0 u8 0x50 (magic 5, version 0)     16 be64 epoch                          36 be32 size of the data
 *      1 u8 type: 0, messages             24 be64 offset of the first message    40 be32 size of the trailer: 0
 *      2 be16 entries                     32 be32 CRC-32 of the data             44 u8 size of the filter: 0, 3 bytes 0
 *      4 be32 messages                                                           48 entries
 *      8 be64 ms since 1970
 *
 * Ranges that follow each other in a log are joined without a look at their bytes: the sums are combined. Pure; any
 * thread; no allocation. */
#ifndef WARREN_NODE_STREAM_CHUNK_H
#define WARREN_NODE_STREAM_CHUNK_H

#include "base/buf.h"
#include "base/reader.h"

enum {
    STREAM_CHUNK_HEAD_SIZE = 48,
    STREAM_CHUNK_BYTES = 256 << 10 /* a chunk takes no further range beyond: a reader waits for the whole of it */
};

struct stream_chunk {
    uint64_t offset; /* of its first message: its id */
    uint64_t ms;     /* since 1970, of all its messages */
    uint64_t epoch;
    uint32_t messages;
    uint32_t size; /* bytes of the entries */
    uint32_t crc;  /* CRC-32 of them, as zlib's */
    uint16_t entries;
    bool has_batch; /* an entry holds several messages: a chunk of its own, for clients that expect either or */
};

/* Adds what lies behind the chunk in the log. False: there is no room, or the two cannot stand in one chunk; `chunk` is as
 * it was. An empty chunk (all zero) takes any range. */
bool stream_chunk_join(struct stream_chunk *chunk, const struct stream_chunk *range);
void stream_chunk_put_head(struct buf *b, const struct stream_chunk *chunk);

#endif
