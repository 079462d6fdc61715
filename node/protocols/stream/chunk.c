#include "node/protocols/stream/chunk.h"

#include <zlib.h>

enum { HEAD_OF_MESSAGES = 0x5000 /* magic, version, type */ };

bool stream_chunk_join(struct stream_chunk *chunk, const struct stream_chunk *range)
{
    if (!chunk->entries) {
        *chunk = *range;
        return true;
    }
    if (chunk->ms != range->ms) return false; /* Clients give the chunk's timestamp to each of its messages. */
    if (chunk->has_batch || range->has_batch || range->offset != chunk->offset + chunk->messages) return false;
    if (chunk->entries + range->entries > UINT16_MAX || (uint64_t)chunk->size + range->size > STREAM_CHUNK_BYTES)
        return false;
    chunk->crc = (uint32_t)crc32_combine(chunk->crc, range->crc, range->size);
    chunk->entries = (uint16_t)(chunk->entries + range->entries);
    chunk->messages += range->messages;
    chunk->size += range->size;
    return true;
}

void stream_chunk_put_head(struct buf *b, const struct stream_chunk *chunk)
{
    buf_reserve(b, STREAM_CHUNK_HEAD_SIZE);
    buf_put_be16(b, HEAD_OF_MESSAGES);
    buf_put_be16(b, chunk->entries);
    buf_put_be32(b, chunk->messages);
    buf_put_be64(b, chunk->ms);
    buf_put_be64(b, chunk->epoch);
    buf_put_be64(b, chunk->offset);
    buf_put_be32(b, chunk->crc);
    buf_put_be32(b, chunk->size);
    buf_put_be32(b, 0);
    buf_put_be32(b, 0);
}
