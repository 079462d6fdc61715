#include "node/formats/kafka/compression.h"

#define ZLIB_CONST
#define ZSTD_STATIC_LINKING_ONLY /* For ZSTD_decompressBound(), which the shared library exports too. */
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/reader.h"

enum {
    ROOM_MIN = 16 << 10,
    ROOM_GROWTH = 4,
    GZIP_WINDOW = MAX_WBITS + 16, /* The 16 selects the gzip wrapper. */
    SNAPPY_RATIO_MAX = 22,        /* Three bytes copy at most 64. */
    SNAPPY_JAVA_HEADER_SIZE = 16,
    SNAPPY_CHUNK_COMPRESSED = 0,
    SNAPPY_CHUNK_PLAIN = 1,
    SNAPPY_CHUNK_SKIPPABLE = 0x80
};

/* Reserves about `wanted` more bytes, and returns their number. One byte past `size_max` reveals that there is too much. */
static size_t make_room(struct buf *out, size_t wanted, size_t size_max)
{
    size_t allowed = size_max + 1 - out->size;
    size_t room = wanted + ROOM_MIN < allowed ? wanted + ROOM_MIN : allowed;
    buf_reserve(out, room);
    return room;
}

static enum kafka_decompress_result result_of(bool is_valid, const struct buf *out, size_t size_max)
{
    if (out->size > size_max) return KAFKA_DECOMPRESS_TOO_LARGE;
    return is_valid ? KAFKA_DECOMPRESSED : KAFKA_DECOMPRESS_INVALID;
}

static enum kafka_decompress_result read_gzip(struct slice input, size_t size_max, struct buf *out)
{
    z_stream z = {.next_in = input.data, .avail_in = (uInt)input.size};
    int status = inflateInit2(&z, GZIP_WINDOW);
    CHECK(status == Z_OK);
    while (status == Z_OK && out->size <= size_max) {
        z.avail_out = (uInt)make_room(out, out->size + input.size, size_max);
        z.next_out = out->data + out->size;
        status = inflate(&z, Z_NO_FLUSH);
        out->size = z.total_out;
    }
    inflateEnd(&z);
    return result_of(status == Z_STREAM_END && !z.avail_in, out, size_max);
}

static enum kafka_decompress_result read_lz4(struct slice input, size_t size_max, struct buf *out)
{
    struct reader r = reader_of(input);
    LZ4F_dctx *context;
    size_t status = LZ4F_createDecompressionContext(&context, LZ4F_VERSION);
    CHECK(!LZ4F_isError(status));
    do {
        size_t written = make_room(out, out->size + input.size, size_max), consumed = reader_left(&r);
        status = LZ4F_decompress(context, out->data + out->size, &written, r.at, &consumed, NULL);
        if (LZ4F_isError(status) || (!written && !consumed)) break;
        out->size += written;
        reader_bytes(&r, consumed);
    } while (status && out->size <= size_max);
    LZ4F_freeDecompressionContext(context);
    return result_of(!status && !reader_left(&r), out, size_max);
}

/* The streaming interface would allocate whatever window the client asks for, so this retries with more room instead. */
static enum kafka_decompress_result read_zstd(struct slice input, size_t size_max, struct buf *out)
{
    /* Any other number would reach the library's decoders for obsolete formats. */
    for (struct reader r = reader_of(input); reader_left(&r);) {
        struct reader frame = r;
        if (reader_le32(&frame) != ZSTD_MAGICNUMBER) return KAFKA_DECOMPRESS_INVALID;
        size_t size = ZSTD_findFrameCompressedSize(r.at, reader_left(&r));
        if (ZSTD_isError(size)) return KAFKA_DECOMPRESS_INVALID;
        reader_bytes(&r, size);
    }
    for (size_t room = input.size * ROOM_GROWTH;;) {
        room = make_room(out, room * ROOM_GROWTH, size_max);
        size_t size = ZSTD_decompress(out->data, room, input.data, input.size);
        if (!ZSTD_isError(size)) out->size = size;
        if (ZSTD_getErrorCode(size) != ZSTD_error_dstSize_tooSmall)
            return result_of(!ZSTD_isError(size), out, size_max);
        if (room > size_max) return KAFKA_DECOMPRESS_TOO_LARGE;
    }
}

uint32_t kafka_zstd_bound(struct slice input)
{
    unsigned long long size = ZSTD_decompressBound(input.data, input.size);
    return size < UINT32_MAX ? (uint32_t)size : UINT32_MAX;
}

static enum kafka_decompress_result read_snappy_block(struct slice block, size_t size_max, struct buf *out)
{
    const char *data = (const char *)block.data;
    size_t size;
    if (!block.size || snappy_uncompressed_length(data, block.size, &size) != SNAPPY_OK ||
        size > block.size * SNAPPY_RATIO_MAX)
        return KAFKA_DECOMPRESS_INVALID;
    if (size > size_max - out->size) return KAFKA_DECOMPRESS_TOO_LARGE;
    if (snappy_uncompress(data, block.size, (char *)buf_reserve(out, size + 1), &size) != SNAPPY_OK)
        return KAFKA_DECOMPRESS_INVALID;
    out->size += size;
    return KAFKA_DECOMPRESSED;
}

static enum kafka_decompress_result read_snappy_chunk(struct reader *r, size_t size_max, struct buf *out)
{
    uint32_t header = reader_le32(r);
    uint8_t type = (uint8_t)header;
    struct reader chunk = reader_of(reader_bytes(r, header >> 8));
    if (type >= SNAPPY_CHUNK_SKIPPABLE) return result_of(!r->failed, out, size_max);
    reader_le32(&chunk); /* The store's own checksum covers these bytes already. */
    struct slice data = reader_bytes(&chunk, reader_left(&chunk));
    if (type == SNAPPY_CHUNK_COMPRESSED) return read_snappy_block(data, size_max, out);
    buf_put_slice(out, data);
    return result_of(type == SNAPPY_CHUNK_PLAIN && !chunk.failed, out, size_max);
}

bool kafka_is_snappy_stream(struct slice input)
{
    static const uint8_t magic[] = {0xff, 6, 0, 0, 's', 'N', 'a', 'P', 'p', 'Y'};
    return input.size >= sizeof magic && !memcmp(input.data, magic, sizeof magic);
}

static enum kafka_decompress_result read_snappy(struct slice input, size_t size_max, struct buf *out)
{
    static const uint8_t java_magic[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};
    bool is_java = input.size >= SNAPPY_JAVA_HEADER_SIZE && !memcmp(input.data, java_magic, sizeof java_magic);
    if (!is_java && !kafka_is_snappy_stream(input)) return read_snappy_block(input, size_max, out);
    struct reader r = reader_of(input);
    enum kafka_decompress_result result = KAFKA_DECOMPRESSED;
    if (is_java) reader_bytes(&r, SNAPPY_JAVA_HEADER_SIZE);
    while (result == KAFKA_DECOMPRESSED && reader_left(&r))
        result = is_java ? read_snappy_block(reader_bytes(&r, reader_be32(&r)), size_max, out)
                         : read_snappy_chunk(&r, size_max, out);
    return result;
}

enum kafka_decompress_result kafka_decompress(enum kafka_compression format, struct slice input, size_t size_max,
                                              struct buf *out)
{
    CHECK(size_max < INT32_MAX);
    buf_clear(out);
    if (!input.size) return KAFKA_DECOMPRESS_INVALID;
    if (format == KAFKA_GZIP) return read_gzip(input, size_max, out);
    if (format == KAFKA_SNAPPY) return read_snappy(input, size_max, out);
    if (format == KAFKA_LZ4) return read_lz4(input, size_max, out);
    if (format == KAFKA_ZSTD) return read_zstd(input, size_max, out);
    return KAFKA_DECOMPRESS_INVALID;
}

static size_t write_gzip(struct slice input, struct buf *out)
{
    z_stream z = {.next_in = input.data, .avail_in = (uInt)input.size};
    int status = deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW, MAX_MEM_LEVEL, Z_DEFAULT_STRATEGY);
    CHECK(status == Z_OK);
    z.avail_out = (uInt)deflateBound(&z, input.size);
    z.next_out = buf_reserve(out, z.avail_out);
    status = deflate(&z, Z_FINISH);
    CHECK(status == Z_STREAM_END);
    deflateEnd(&z);
    return z.total_out;
}

static size_t write_snappy(struct slice input, struct buf *out)
{
    size_t size = snappy_max_compressed_length(input.size);
    char *to = (char *)buf_reserve(out, size);
    snappy_status status = snappy_compress((const char *)input.data, input.size, to, &size);
    CHECK(status == SNAPPY_OK);
    return size;
}

static size_t write_lz4(struct slice input, struct buf *out)
{
    LZ4F_preferences_t options = {.frameInfo.blockMode = LZ4F_blockIndependent}; /* Java reads no linked blocks. */
    size_t room = LZ4F_compressFrameBound(input.size, &options);
    size_t size = LZ4F_compressFrame(buf_reserve(out, room), room, input.data, input.size, &options);
    CHECK(!LZ4F_isError(size));
    return size;
}

static size_t write_zstd(struct slice input, struct buf *out)
{
    size_t room = ZSTD_compressBound(input.size);
    size_t size = ZSTD_compress(buf_reserve(out, room), room, input.data, input.size, 1);
    CHECK(!ZSTD_isError(size));
    return size;
}

void kafka_compress(enum kafka_compression format, struct slice input, struct buf *out)
{
    static size_t (*const writers[])(struct slice, struct buf *) = {
        [KAFKA_GZIP] = write_gzip, [KAFKA_SNAPPY] = write_snappy, [KAFKA_LZ4] = write_lz4, [KAFKA_ZSTD] = write_zstd};
    CHECK(format >= KAFKA_GZIP && format <= KAFKA_ZSTD);
    size_t size = writers[format](input, out);
    out->size += size;
}
