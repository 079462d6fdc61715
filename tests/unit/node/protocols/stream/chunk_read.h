/* Reads a chunk as a client does. The result is false if the chunk is damaged or is not one of messages. */
#ifndef WARREN_TESTS_UNIT_NODE_PROTOCOLS_STREAM_CHUNK_READ_H
#define WARREN_TESTS_UNIT_NODE_PROTOCOLS_STREAM_CHUNK_READ_H

#include <zlib.h>

#include "base/reader.h"
#include "node/protocols/stream/chunk.h"

enum { HEAD_OF_MESSAGES = 0x5000 /* magic, version, type */ };

static inline bool stream_chunk_read(struct slice bytes, struct stream_chunk *chunk, struct slice *entries)
{
    struct reader r = reader_of(bytes);
    bool known = reader_be16(&r) == HEAD_OF_MESSAGES;
    chunk->entries = reader_be16(&r);
    chunk->messages = reader_be32(&r);
    chunk->ms = reader_be64(&r);
    chunk->epoch = reader_be64(&r);
    chunk->offset = reader_be64(&r);
    chunk->crc = reader_be32(&r);
    chunk->size = reader_be32(&r);
    reader_be32(&r); /* the trailer behind the data, which nobody reads */
    uint8_t filter = reader_u8(&r);
    reader_bytes(&r, 3);
    reader_bytes(&r, filter);
    *entries = reader_bytes(&r, chunk->size);
    chunk->has_batch = entries->size && *entries->data & 0x80;
    return known && !r.failed && crc32(0, entries->data, (uInt)entries->size) == chunk->crc;
}

#endif
