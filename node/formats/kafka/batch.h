/* Kafka's record batches (magic 2): checking, reading and building them.
 *
 * Pure; any thread. Slices borrow from the batch, or from the scratch buffer if the batch is compressed. */
#ifndef WARREN_NODE_KAFKA_CODEC_BATCH_H
#define WARREN_NODE_KAFKA_CODEC_BATCH_H

#include "base/buf.h"
#include "base/reader.h"
#include "node/formats/kafka/compression.h"
#include "node/formats/kafka/errors.h"

enum {
    KAFKA_BATCH_HEADER_SIZE = 61,
    KAFKA_BATCH_PLAIN_MAX = 64 << 20, /* The bytes of a batch's records after decompression. */
    KAFKA_BATCH_RECORDS_MAX = 1 << 20,
    KAFKA_NO_TIMESTAMP = -1,
    KAFKA_NO_PRODUCER = -1
};

enum kafka_batch_attribute {
    KAFKA_BATCH_COMPRESSION = 7, /* The mask for an enum kafka_compression. */
    KAFKA_BATCH_LOG_APPEND_TIME = 8,
    KAFKA_BATCH_TRANSACTIONAL = 16,
    KAFKA_BATCH_CONTROL = 32
};

struct kafka_batch {
    struct slice bytes; /* The whole batch, including its header. */
    int64_t base_offset, base_timestamp, max_timestamp;
    int64_t producer_id; /* Negative unless the producer is idempotent. */
    int32_t base_sequence;
    int16_t producer_epoch;
    uint16_t attributes;
    uint32_t count; /* The number of records. */
    uint32_t span;  /* The number of offsets, which is at least 1. Only compaction leaves offsets without a record. */
    /* kafka_batch_validate() sets it if the producer is idempotent. It leaves out timestamps, which a retry may renew. */
    uint64_t content_hash;
    /* It also sets these. */
    int64_t min_timestamp; /* Of the records that have one; otherwise INT64_MAX. */
    uint64_t due_ms;       /* The latest delay_header_due_ms() of the records. */
    bool lacks_key;        /* A record has a null key. */
};

struct kafka_record {
    int64_t offset, timestamp;
    struct slice key, value; /* Null if `data` is NULL. */
    struct slice headers;    /* For kafka_header_next(), or from kafka_header_put(). */
    uint32_t header_count;
    bool has_append_time; /* A broker has set the timestamp. A builder leaves that to the batch's attributes. */
};

/* Reads the header of the next batch and passes its records without checking them. Returns false at the end, and also sets
 * r->failed if the batch is cut short or its header is invalid. */
bool kafka_batch_next(struct reader *r, struct kafka_batch *batch);

/* Checks a partition's `records` in a Produce request: exactly one batch, with the right checksum, record count and offset
 * deltas, without control records, and of at most `plain_max` bytes (capped at KAFKA_BATCH_PLAIN_MAX) after decompression.
 * Returns KAFKA_OK, or the error for the client with a static text in `reason`. batch->max_timestamp is taken from the
 * records, because some clients leave it out of the header. Only a broker may set KAFKA_BATCH_LOG_APPEND_TIME, so
 * batch->attributes lacks it. Overwrites `scratch`. */
enum kafka_error kafka_batch_validate(struct slice records, size_t plain_max, struct buf *scratch,
                                      struct kafka_batch *batch, const char **reason);

/* Writes to `header` the batch's header with another highest timestamp, which becomes every record's if `is_append_time`,
 * and with the checksum for that. `header` may be the batch's own. */
void kafka_batch_stamp(struct slice batch, int64_t timestamp, bool is_append_time,
                       uint8_t header[KAFKA_BATCH_HEADER_SIZE]);

struct kafka_records {
    struct kafka_batch batch;
    struct reader rest; /* It has failed if a record is malformed. */
    uint32_t index;      /* of the next record */
    uint32_t next_delta; /* The next record's offset is at least this far from the base offset. */
};

/* Starts to read the records, whose offsets count from batch->base_offset. Returns false if decompression fails. */
bool kafka_records_open(struct kafka_records *records, const struct kafka_batch *batch, struct buf *scratch);
/* Returns false after the last record or at a malformed one. */
bool kafka_records_next(struct kafka_records *records, struct kafka_record *record);
/* Reads the next header from reader_of(record.headers). Names can repeat, and the value may be null. */
bool kafka_header_next(struct reader *r, struct slice *name, struct slice *value);
/* Appends a header to the bytes for record.headers. */
void kafka_header_put(struct buf *headers, struct slice name, struct slice value);

struct kafka_batch_builder {
    struct buf *out;
    size_t start;
    struct kafka_batch batch; /* The caller may set the producer's three fields and the attributes before the end. */
};

/* Starts an uncompressed batch without a producer at the end of `out`. */
void kafka_batch_begin(struct kafka_batch_builder *builder, struct buf *out, int64_t base_offset);
/* Appends a record at the next offset. Ignores record->offset. */
void kafka_batch_add(struct kafka_batch_builder *builder, const struct kafka_record *record);
/* Appends a record at record->offset, which must be behind the batch's offsets, and within INT32_MAX of its base. */
void kafka_batch_add_at(struct kafka_batch_builder *builder, const struct kafka_record *record);
/* Compresses the records if the attributes say so, and writes the header. The caller may raise batch.span before, so that
 * the batch ends with a gap. A batch without offsets is removed. */
void kafka_batch_end(struct kafka_batch_builder *builder);

/* Appends a control batch. Consumers pass over it, and continue behind `offset`. */
void kafka_batch_put_abort_marker(struct buf *out, int64_t offset, int64_t timestamp);

#endif
