/* The compression formats of Kafka's batches. Sub-batches of the stream protocol use the same numbers. Pure; any thread. */
#ifndef WARREN_NODE_KAFKA_CODEC_COMPRESSION_H
#define WARREN_NODE_KAFKA_CODEC_COMPRESSION_H

#include "base/buf.h"

enum kafka_compression { KAFKA_UNCOMPRESSED, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };
enum kafka_decompress_result { KAFKA_DECOMPRESSED, KAFKA_DECOMPRESS_INVALID, KAFKA_DECOMPRESS_TOO_LARGE };

/* Replaces the contents of `out` with the decompressed `input`, and stops if that exceeds `size_max` bytes. Snappy may be raw,
 * in Java's framing or a snappy stream. KAFKA_UNCOMPRESSED and unknown formats are invalid. */
enum kafka_decompress_result kafka_decompress(enum kafka_compression format, struct slice input, size_t size_max,
                                              struct buf *out);
/* Appends the compressed `input`. `format` must be one of the four. */
void kafka_compress(enum kafka_compression format, struct slice input, struct buf *out);
/* Whether `input` is in snappy's own framing, which stream clients use, but Kafka's clients cannot read. */
bool kafka_is_snappy_stream(struct slice input);

/* Returns at least the decompressed size of valid zstd frames, from their headers alone. */
uint32_t kafka_zstd_bound(struct slice input);

#endif
