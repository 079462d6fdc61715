#include "node/queue/content/range_limit.h"

#include "base/u64.h"
#include "node/formats/kafka/batch.h"

enum { PLAIN_BYTES = 16 << 20 /* A range ends with the batch that exceeds this. */ };
enum { LZ4_RATIO_MAX = 255 /* Snappy's is lower. */ };

/* Sets `payload` if the line is a Kafka batch, or a sub-batch that counts. */
static enum kafka_compression compression_of(const struct run_piece *piece, uint32_t index, bool counts_sub_batches,
                                             struct slice *payload)
{
    struct run_line line = run_piece_line(piece, index);
    struct reader r = reader_of(run_piece_entries(piece, &line));
    struct kafka_batch batch;
    struct run_entry entry;
    if (line.flags & RUN_KAFKA) {
        if (!kafka_batch_next(&r, &batch)) return KAFKA_UNCOMPRESSED;
        *payload = slice_of(batch.bytes.data + KAFKA_BATCH_HEADER_SIZE, batch.bytes.size - KAFKA_BATCH_HEADER_SIZE);
        return batch.attributes & KAFKA_BATCH_COMPRESSION;
    }
    if (!counts_sub_batches || !(line.flags & RUN_PACKED) || !run_entry_next(&r, &entry)) return KAFKA_UNCOMPRESSED;
    *payload = entry.bytes;
    return entry.compression;
}

static uint64_t expansion_of(const struct run_piece *piece, uint32_t index, bool counts_sub_batches)
{
    struct slice payload = {0};
    return compression_of(piece, index, counts_sub_batches, &payload) == KAFKA_ZSTD ? kafka_zstd_bound(payload) : 0;
}

static uint64_t plain_size_of(enum kafka_compression format, struct slice payload, struct buf *scratch)
{
    if (format == KAFKA_UNCOMPRESSED || payload.size < sizeof(uint32_t)) return 0;
    if (format == KAFKA_ZSTD) return kafka_zstd_bound(payload);
    if (format == KAFKA_GZIP) { /* It ends with its size, and cannot be decompressed if that is wrong. */
        struct reader trailer = reader_of(slice_of(payload.data + payload.size - sizeof(uint32_t), sizeof(uint32_t)));
        return reader_le32(&trailer);
    }
    if (payload.size <= RANGE_SMALL_BYTES / LZ4_RATIO_MAX) return 0;
    kafka_decompress(format, payload, KAFKA_BATCH_PLAIN_MAX, scratch);
    return scratch->size;
}

uint64_t range_memory(struct part range, bool counts_sub_batches)
{
    struct run_piece piece;
    struct buf scratch = {0};
    uint64_t largest = 0;
    if (!range.blob || !run_piece_open(range, &piece)) return 0;
    for (uint32_t i = 0; i < piece.lines; i++) {
        struct slice payload = {0};
        enum kafka_compression format = compression_of(&piece, i, counts_sub_batches, &payload);
        uint64_t size = plain_size_of(format, payload, &scratch);
        if (size > largest) largest = size;
    }
    buf_close(&scratch);
    return range.size + (largest < KAFKA_BATCH_PLAIN_MAX ? largest : KAFKA_BATCH_PLAIN_MAX);
}

/* Nobody has checked the size that a sub-batch declares. */
uint64_t range_sub_batch_bytes(struct part range)
{
    struct run_piece piece;
    struct buf scratch = {0};
    uint64_t bytes = 0;
    if (!range.blob || !run_piece_open(range, &piece)) return 0;
    for (uint32_t i = 0; i < piece.lines && bytes <= PLAIN_BYTES; i++) {
        struct run_line line = run_piece_line(&piece, i);
        if ((line.flags & (RUN_PACKED | RUN_KAFKA)) != RUN_PACKED) continue;
        struct reader r = reader_of(run_piece_entries(&piece, &line));
        struct run_entry entry;
        if (run_entry_next(&r, &entry))
            bytes += u64_min(plain_size_of(entry.compression, entry.bytes, &scratch), KAFKA_BATCH_PLAIN_MAX);
    }
    buf_close(&scratch);
    return bytes;
}

uint64_t range_offsets(struct part range)
{
    struct run_piece piece;
    if (!range.blob || !run_piece_open(range, &piece)) return 0;
    struct run_line last = run_piece_line(&piece, piece.lines - 1);
    return last.first + last.messages - run_piece_line(&piece, 0).first;
}

struct blob *range_limit(struct part range, bool counts_sub_batches, uint64_t *end)
{
    struct run_piece piece;
    struct buf out = {0};
    uint32_t count = 0;
    if (!range.blob || !run_piece_open(range, &piece)) return NULL;
    for (uint64_t bytes = 0; count < piece.lines && bytes <= PLAIN_BYTES; count++)
        bytes += u64_min(expansion_of(&piece, count, counts_sub_batches), KAFKA_BATCH_PLAIN_MAX);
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
