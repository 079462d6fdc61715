#include "node/formats/kafka/batch.h"

#include <isa-l/crc.h>

#include "base/hash.h"
#include "node/formats/message/delay.h"

enum {
    MAGIC = 2,
    /* Positions in the header. The length counts from the leader epoch, and the checksum from the attributes. */
    LENGTH_AT = 8,
    LEADER_EPOCH_AT = 12,
    MAGIC_AT = 16,
    CRC_AT = 17,
    ATTRIBUTES_AT = 21,
    MAX_TIMESTAMP_AT = 35,
    VARINT32_BYTES_MAX = 5
};

/* Millions of empty headers compress to a few bytes, and the readers of other protocols have to look at each one. */
enum { HEADERS_PER_BATCH = 16384, HEADERS_PER_STORED_BYTE = 64 };

static uint32_t be32_at(const uint8_t *bytes, size_t at)
{
    struct reader r = reader_of(slice_of(bytes + at, sizeof(uint32_t)));
    return reader_be32(&r);
}

static uint32_t checksum(struct slice batch)
{
    return ~crc32_iscsi((uint8_t *)batch.data + ATTRIBUTES_AT, (int)(batch.size - ATTRIBUTES_AT), UINT32_MAX);
}

static struct slice payload_of(struct slice batch)
{
    return slice_of(batch.data + KAFKA_BATCH_HEADER_SIZE, batch.size - KAFKA_BATCH_HEADER_SIZE);
}

/* --- Reading --- */

static inline int64_t read_varlong(struct reader *r)
{
    uint64_t value = reader_varint(r);
    return (int64_t)(value >> 1 ^ -(value & 1));
}

/* Consumers fail on a 32-bit varint that is padded beyond its greatest size. */
static inline int64_t read_varint(struct reader *r)
{
    size_t before = reader_left(r);
    int64_t value = read_varlong(r);
    if (before - reader_left(r) > VARINT32_BYTES_MAX) reader_fail(r);
    return value;
}

static inline struct slice read_nullable(struct reader *r)
{
    int64_t size = read_varint(r);
    return size == -1 ? slice_of(NULL, 0) : reader_bytes(r, (size_t)size);
}

bool kafka_batch_next(struct reader *r, struct kafka_batch *batch)
{
    if (!reader_left(r)) return false;
    const uint8_t *start = r->at;
    batch->base_offset = (int64_t)reader_be64(r);
    struct reader header = reader_of(reader_bytes(r, reader_be32(r)));
    batch->bytes = slice_of(start, (size_t)(r->at - start));
    reader_be32(&header); /* The leader epoch. */
    uint8_t magic = reader_u8(&header);
    reader_be32(&header); /* The checksum. */
    batch->attributes = reader_be16(&header);
    uint32_t last_offset_delta = reader_be32(&header);
    batch->base_timestamp = (int64_t)reader_be64(&header);
    batch->max_timestamp = (int64_t)reader_be64(&header);
    batch->producer_id = (int64_t)reader_be64(&header);
    batch->producer_epoch = (int16_t)reader_be16(&header);
    batch->base_sequence = (int32_t)reader_be32(&header);
    batch->count = reader_be32(&header);
    batch->span = last_offset_delta + 1;
    if (header.failed || magic != MAGIC || last_offset_delta > INT32_MAX || batch->count > batch->span) reader_fail(r);
    return !r->failed;
}

static enum kafka_decompress_result open_records(struct kafka_records *records, const struct kafka_batch *batch,
                                                 size_t plain_max, struct buf *scratch)
{
    enum kafka_compression format = batch->attributes & KAFKA_BATCH_COMPRESSION;
    struct slice payload = payload_of(batch->bytes);
    enum kafka_decompress_result result = payload.size > plain_max ? KAFKA_DECOMPRESS_TOO_LARGE : KAFKA_DECOMPRESSED;
    if (format != KAFKA_UNCOMPRESSED) {
        result = kafka_decompress(format, payload, plain_max, scratch);
        payload = buf_slice(scratch);
    }
    *records = (struct kafka_records){.batch = *batch, .rest = reader_of(payload)};
    if (result != KAFKA_DECOMPRESSED) reader_fail(&records->rest);
    return result;
}

bool kafka_records_open(struct kafka_records *records, const struct kafka_batch *batch, struct buf *scratch)
{
    return open_records(records, batch, KAFKA_BATCH_PLAIN_MAX, scratch) == KAFKA_DECOMPRESSED;
}

bool kafka_header_next(struct reader *r, struct slice *name, struct slice *value)
{
    if (!reader_left(r)) return false;
    *name = reader_bytes(r, (size_t)read_varint(r));
    *value = read_nullable(r);
    return !r->failed;
}

bool kafka_records_next(struct kafka_records *records, struct kafka_record *record)
{
    const struct kafka_batch *batch = &records->batch;
    if (records->index == batch->count) return false;
    struct reader r = reader_of(read_nullable(&records->rest));
    reader_u8(&r); /* The attributes are unused. */
    record->timestamp = (int64_t)((uint64_t)batch->base_timestamp + (uint64_t)read_varlong(&r));
    record->has_append_time = batch->attributes & KAFKA_BATCH_LOG_APPEND_TIME;
    if (record->has_append_time) record->timestamp = batch->max_timestamp;
    int64_t offset_delta = read_varint(&r);
    record->offset = (int64_t)((uint64_t)batch->base_offset + (uint64_t)offset_delta);
    record->key = read_nullable(&r);
    record->value = read_nullable(&r);
    int64_t header_count = read_varint(&r);
    record->headers = slice_of(r.at, reader_left(&r));
    record->header_count = 0;
    for (struct slice name, value; kafka_header_next(&r, &name, &value);) record->header_count++;
    if (r.failed || offset_delta < records->next_delta || offset_delta >= batch->span ||
        header_count != record->header_count) {
        reader_fail(&records->rest);
        return false;
    }
    records->index++;
    records->next_delta = (uint32_t)offset_delta + 1;
    return true;
}

/* --- Checking. Clients retry KAFKA_CORRUPT_MESSAGE, so it is only for what the network can cause. --- */

static enum kafka_error refuse(enum kafka_error error, const char **reason, const char *text)
{
    *reason = text;
    return error;
}

static enum kafka_error validate_header(struct slice bytes, struct kafka_batch *batch, const char **reason)
{
    struct reader r = reader_of(bytes);
    if (!bytes.size) return refuse(KAFKA_INVALID_RECORD, reason, "the partition has no record batch");
    if (bytes.size > MAGIC_AT && bytes.data[MAGIC_AT] != MAGIC)
        return refuse(KAFKA_INVALID_RECORD, reason, "only record batches with magic 2 are supported");
    if (bytes.size < KAFKA_BATCH_HEADER_SIZE || be32_at(bytes.data, LENGTH_AT) > bytes.size - LEADER_EPOCH_AT)
        return refuse(KAFKA_CORRUPT_MESSAGE, reason, "the record batch is incomplete");
    if (!kafka_batch_next(&r, batch) || batch->count != batch->span)
        return refuse(KAFKA_INVALID_RECORD, reason, "the batch's length or record count is invalid");
    if (reader_left(&r))
        return refuse(KAFKA_INVALID_RECORD, reason, "a request can have only one batch for each partition");
    if (checksum(bytes) != be32_at(bytes.data, CRC_AT))
        return refuse(KAFKA_CORRUPT_MESSAGE, reason, "the batch's checksum is wrong");
    if (batch->attributes & KAFKA_BATCH_CONTROL)
        return refuse(KAFKA_INVALID_RECORD, reason, "a producer cannot send a control batch");
    if (batch->attributes & KAFKA_BATCH_TRANSACTIONAL && batch->producer_id < 0)
        return refuse(KAFKA_INVALID_RECORD, reason, "a transactional batch has no producer ID");
    if (batch->producer_id >= 0 && (batch->producer_epoch < 0 || batch->base_sequence < 0))
        return refuse(KAFKA_INVALID_RECORD, reason, "the producer's epoch or sequence number is negative");
    int format = batch->attributes & KAFKA_BATCH_COMPRESSION;
    if (format > KAFKA_ZSTD || (format == KAFKA_SNAPPY && kafka_is_snappy_stream(payload_of(bytes))))
        return refuse(KAFKA_UNSUPPORTED_COMPRESSION_TYPE, reason, "the compression format is unknown");
    if (batch->count > KAFKA_BATCH_RECORDS_MAX)
        return refuse(KAFKA_MESSAGE_TOO_LARGE, reason, "the batch has too many records");
    return KAFKA_OK;
}

static uint64_t hash_record(const struct kafka_record *record, uint64_t hash)
{
    const struct slice fields[] = {record->key, record->value, record->headers};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        hash = fields[i].data ? hash_bytes(fields[i].data, fields[i].size, hash) : hash_u64(hash);
    return hash;
}

static void note_delay(struct kafka_batch *batch, struct slice headers)
{
    struct slice name, value;
    for (struct reader r = reader_of(headers); kafka_header_next(&r, &name, &value);) {
        uint64_t due_ms = delay_header_due_ms(name, &(struct amqp_value){.type = value.data ? 'S' : 'V', .bytes = value});
        if (due_ms > batch->due_ms) batch->due_ms = due_ms;
    }
}

enum kafka_error kafka_batch_validate(struct slice records, size_t plain_max, struct buf *scratch,
                                      struct kafka_batch *batch, const char **reason)
{
    struct kafka_records reader;
    struct kafka_record record;
    enum kafka_error error = validate_header(records, batch, reason);
    if (error) return error;
    batch->attributes &= (uint16_t)~KAFKA_BATCH_LOG_APPEND_TIME;
    if (plain_max > KAFKA_BATCH_PLAIN_MAX) plain_max = KAFKA_BATCH_PLAIN_MAX;
    enum kafka_decompress_result result = open_records(&reader, batch, plain_max, scratch);
    if (result == KAFKA_DECOMPRESS_TOO_LARGE)
        return refuse(KAFKA_MESSAGE_TOO_LARGE, reason, "the batch's uncompressed size is too large");
    if (result != KAFKA_DECOMPRESSED) return refuse(KAFKA_INVALID_RECORD, reason, "the batch cannot be decompressed");
    batch->max_timestamp = KAFKA_NO_TIMESTAMP;
    batch->min_timestamp = INT64_MAX;
    batch->content_hash = batch->due_ms = 0;
    batch->lacks_key = false;
    for (size_t headers = 0; kafka_records_next(&reader, &record);) {
        if (batch->producer_id >= 0) batch->content_hash = hash_record(&record, batch->content_hash);
        if (record.timestamp > batch->max_timestamp) batch->max_timestamp = record.timestamp;
        if (record.timestamp != KAFKA_NO_TIMESTAMP && record.timestamp < batch->min_timestamp)
            batch->min_timestamp = record.timestamp;
        batch->lacks_key |= !record.key.data;
        if (record.header_count) note_delay(batch, record.headers);
        headers += record.header_count;
        if (headers > HEADERS_PER_BATCH + HEADERS_PER_STORED_BYTE * records.size)
            return refuse(KAFKA_MESSAGE_TOO_LARGE, reason, "the batch has too many headers for its compressed size");
    }
    if (reader.rest.failed || reader_left(&reader.rest))
        return refuse(KAFKA_INVALID_RECORD, reason,
                      "a record is malformed, or does not match the batch's count and offsets");
    return KAFKA_OK;
}

/* --- Writing --- */

void kafka_batch_stamp(struct slice batch, int64_t timestamp, bool is_append_time,
                       uint8_t header[KAFKA_BATCH_HEADER_SIZE])
{
    CHECK(batch.size >= KAFKA_BATCH_HEADER_SIZE);
    struct buf fields = {.data = header, .size = KAFKA_BATCH_HEADER_SIZE};
    struct slice payload = payload_of(batch);
    memmove(header, batch.data, KAFKA_BATCH_HEADER_SIZE);
    buf_set_be64(&fields, MAX_TIMESTAMP_AT, (uint64_t)timestamp);
    header[ATTRIBUTES_AT + 1] &= (uint8_t)~KAFKA_BATCH_LOG_APPEND_TIME;
    if (is_append_time) header[ATTRIBUTES_AT + 1] |= KAFKA_BATCH_LOG_APPEND_TIME;
    uint32_t so_far = ~checksum(buf_slice(&fields));
    buf_set_be32(&fields, CRC_AT, ~crc32_iscsi((uint8_t *)payload.data, (int)payload.size, so_far));
}

static uint64_t zigzag(uint64_t value)
{
    return value << 1 ^ -(value >> 63);
}

static size_t nullable_size(struct slice bytes)
{
    return buf_varint_size(zigzag(bytes.size)) + bytes.size;
}

static void put_nullable(struct buf *out, struct slice bytes)
{
    buf_put_varint(out, zigzag(bytes.data ? bytes.size : UINT64_MAX));
    if (bytes.data) buf_put_slice(out, bytes);
}

void kafka_header_put(struct buf *headers, struct slice name, struct slice value)
{
    put_nullable(headers, name.data ? name : slice_str(""));
    put_nullable(headers, value);
}

void kafka_batch_begin(struct kafka_batch_builder *builder, struct buf *out, int64_t base_offset)
{
    struct kafka_batch batch = {.base_offset = base_offset,
                                .max_timestamp = KAFKA_NO_TIMESTAMP,
                                .producer_id = KAFKA_NO_PRODUCER,
                                .base_sequence = -1,
                                .producer_epoch = -1};
    *builder = (struct kafka_batch_builder){out, out->size, batch};
    buf_reserve(out, KAFKA_BATCH_HEADER_SIZE);
    out->size += KAFKA_BATCH_HEADER_SIZE;
}

void kafka_batch_add(struct kafka_batch_builder *builder, const struct kafka_record *record)
{
    struct kafka_batch *batch = &builder->batch;
    struct buf *out = builder->out;
    if (!batch->count) batch->base_timestamp = record->timestamp;
    if (record->timestamp > batch->max_timestamp) batch->max_timestamp = record->timestamp;
    uint64_t time_delta = zigzag((uint64_t)record->timestamp - (uint64_t)batch->base_timestamp);
    uint64_t offset_delta = zigzag(batch->span++), header_count = zigzag(record->header_count);
    batch->count++;
    size_t size = 1 + buf_varint_size(time_delta) + buf_varint_size(offset_delta) + nullable_size(record->key) +
                  nullable_size(record->value) + buf_varint_size(header_count) + record->headers.size;
    buf_put_varint(out, zigzag(size));
    buf_put_u8(out, 0);
    buf_put_varint(out, time_delta);
    buf_put_varint(out, offset_delta);
    put_nullable(out, record->key);
    put_nullable(out, record->value);
    buf_put_varint(out, header_count);
    buf_put_slice(out, record->headers);
}

void kafka_batch_add_at(struct kafka_batch_builder *builder, const struct kafka_record *record)
{
    uint64_t delta = (uint64_t)record->offset - (uint64_t)builder->batch.base_offset;
    CHECK(delta >= builder->batch.span);
    CHECK(delta <= INT32_MAX);
    builder->batch.span = (uint32_t)delta;
    kafka_batch_add(builder, record);
}

static void compress_from(struct buf *out, size_t start, enum kafka_compression format)
{
    struct buf compressed = {0};
    kafka_compress(format, slice_of(out->data + start, out->size - start), &compressed);
    out->size = start;
    buf_put_slice(out, buf_slice(&compressed));
    buf_close(&compressed);
}

void kafka_batch_end(struct kafka_batch_builder *builder)
{
    struct kafka_batch *batch = &builder->batch;
    struct buf *out = builder->out;
    enum kafka_compression format = batch->attributes & KAFKA_BATCH_COMPRESSION;
    if (!batch->count) batch->attributes &= (uint16_t)~KAFKA_BATCH_COMPRESSION;
    else if (format != KAFKA_UNCOMPRESSED) compress_from(out, builder->start + KAFKA_BATCH_HEADER_SIZE, format);
    size_t size = out->size - builder->start;
    out->size = builder->start;
    if (!batch->span) return;
    CHECK(size <= INT32_MAX);
    buf_put_be64(out, (uint64_t)batch->base_offset);
    buf_put_be32(out, (uint32_t)(size - LEADER_EPOCH_AT));
    buf_put_be32(out, UINT32_MAX);
    buf_put_u8(out, MAGIC);
    buf_put_be32(out, 0);
    buf_put_be16(out, batch->attributes);
    buf_put_be32(out, batch->span - 1);
    buf_put_be64(out, (uint64_t)batch->base_timestamp);
    buf_put_be64(out, (uint64_t)batch->max_timestamp);
    buf_put_be64(out, (uint64_t)batch->producer_id);
    buf_put_be16(out, (uint16_t)batch->producer_epoch);
    buf_put_be32(out, (uint32_t)batch->base_sequence);
    buf_put_be32(out, batch->count);
    out->size = builder->start + size;
    batch->bytes = slice_of(out->data + builder->start, size);
    buf_set_be32(out, builder->start + CRC_AT, checksum(batch->bytes));
}

/* The key has the version 0 and the type 0. The value has the version 0 and the coordinator's epoch. */
void kafka_batch_put_abort_marker(struct buf *out, int64_t offset, int64_t timestamp)
{
    static const uint8_t key[4], value[6];
    struct kafka_batch_builder builder;
    kafka_batch_begin(&builder, out, offset);
    builder.batch.attributes = KAFKA_BATCH_TRANSACTIONAL | KAFKA_BATCH_CONTROL;
    builder.batch.producer_id = builder.batch.producer_epoch = 0;
    kafka_batch_add(&builder, &(struct kafka_record){.timestamp = timestamp,
                                                     .key = slice_of(key, sizeof key),
                                                     .value = slice_of(value, sizeof value)});
    kafka_batch_end(&builder);
}
