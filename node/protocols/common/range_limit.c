#include "node/protocols/common/range_limit.h"

#include "node/protocols/kafka/codec/batch.h"

enum { PLAIN_BYTES = 16 << 20 /* A range ends with the batch that exceeds this. */ };

static uint64_t expansion_of(const struct run_piece *piece, uint32_t index)
{
    struct run_line line = run_piece_line(piece, index);
    struct kafka_batch batch;
    if (!(line.flags & RUN_KAFKA)) return 0;
    struct reader r = reader_of(run_piece_entries(piece, &line));
    if (!kafka_batch_next(&r, &batch) || (batch.attributes & KAFKA_BATCH_COMPRESSION) != KAFKA_ZSTD) return 0;
    return kafka_zstd_bound(
        slice_of(batch.bytes.data + KAFKA_BATCH_HEADER_SIZE, batch.bytes.size - KAFKA_BATCH_HEADER_SIZE));
}

struct blob *range_limit(struct part range, uint64_t *end)
{
    struct run_piece piece;
    struct buf out = {0};
    uint32_t count = 0;
    if (!range.blob || !run_piece_open(range, &piece)) return NULL;
    for (uint64_t bytes = 0; count < piece.lines && bytes <= PLAIN_BYTES; count++) bytes += expansion_of(&piece, count);
    if (count == piece.lines) return NULL;
    buf_put_le32(&out, count);
    buf_put_le32(&out, RUN_VERSION);
    for (uint32_t i = 0; i < count; i++) {
        struct run_line line = run_piece_line(&piece, i);
        buf_put(&out, &line, sizeof line);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct run_line line = run_piece_line(&piece, i);
        buf_put_slice(&out, run_piece_entries(&piece, &line));
        buf_put_slice(&out, run_piece_extra(&piece, &line));
        *end = line.first + line.messages;
    }
    struct blob *shorter = blob_copy(out.data, out.size);
    buf_close(&out);
    return shorter;
}
