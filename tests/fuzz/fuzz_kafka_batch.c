// room: node_protocols_common
/* Every accepted Kafka batch can be read by the other protocols, and every entry of theirs becomes valid Kafka batches. */
#include "node/formats/amqp10/message.h"
#include "node/formats/message/properties.h"
#include "node/queue/content/kafka_convert.h"
#include "node/queue/content/log_line.h"

enum { PLAIN_MAX = 64 << 10, MESSAGES_MAX = 256, FIRST = 100, LENGTH_AT = 8, LENGTH_END = 12 };

static struct run_piece piece_of(const struct run_line *line, struct slice entries)
{
    struct buf bytes = {0};
    struct run_piece piece;
    buf_put_le32(&bytes, 1);
    buf_put_le32(&bytes, RUN_VERSION);
    buf_put(&bytes, line, sizeof *line);
    buf_put_slice(&bytes, entries);
    struct blob *blob = blob_copy(bytes.data, bytes.size);
    CHECK(run_piece_open((struct part){blob, 0, blob->size}, &piece));
    buf_close(&bytes);
    return piece;
}

static void read_as_kafka(struct slice input)
{
    struct reader r = reader_of(input);
    struct run_entry entry;
    if (!run_entry_next(&r, &entry) || !entry.messages || entry.messages > MESSAGES_MAX) return;
    input.size -= reader_left(&r);
    struct run_line line = {.first = FIRST, .size = (uint32_t)input.size, .messages = entry.messages, .entries = 1};
    struct run_piece piece = piece_of(&line, input);
    struct buf out = {0};
    struct kafka_batch batch;
    const char *reason;
    int64_t next = FIRST + entry.messages / 2;
    kafka_put_line(&out, &piece, &line, (uint64_t)next);
    for (r = reader_of(buf_slice(&out)); kafka_batch_next(&r, &batch); next += batch.count) {
        CHECK(kafka_batch_validate(batch.bytes, SIZE_MAX, NULL, &batch, &reason) == KAFKA_OK);
        CHECK(batch.base_offset == next);
    }
    CHECK(next == FIRST + entry.messages);
    blob_unref(piece.bytes.blob);
    buf_close(&out);
}

static void read_as_messages(const struct kafka_batch *batch, struct buf *scratch)
{
    struct run_line line = {.first = FIRST,
                            .size = (uint32_t)batch->bytes.size,
                            .messages = batch->count,
                            .entries = 1,
                            .flags = RUN_KAFKA};
    struct run_piece piece = piece_of(&line, batch->bytes);
    struct log_line_reader reader;
    struct log_message m;
    uint64_t next = FIRST;
    for (log_line_open(&reader, &piece, &line); log_line_next(&reader, &m); next++) {
        struct amqp10_message parsed;
        struct amqp_properties properties;
        struct content content;
        CHECK(m.offset == next);
        CHECK(amqp10_message_read(m.bytes, &parsed));
        log_message_read(&m, slice_str("stream"), scratch, &content);
        CHECK(slice_equal(content.body, m.record->value));
        CHECK(!amqp_properties_decode(content.properties, &properties));
        buf_clear(scratch);
        buf_put_be32(scratch, (uint32_t)m.bytes.size);
        buf_put_slice(scratch, m.bytes);
        read_as_kafka(buf_slice(scratch));
    }
    CHECK(next == FIRST + batch->count);
    log_line_close(&reader);
    blob_unref(piece.bytes.blob);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf repaired = {0}, scratch = {0};
    struct kafka_batch batch;
    const char *reason;
    read_as_kafka(slice_of(data, size));
    kafka_batch_validate(slice_of(data, size), PLAIN_MAX, &scratch, &batch, &reason);
    if (size >= KAFKA_BATCH_HEADER_SIZE) { /* Mutations get further with the right length and checksum. */
        buf_put(&repaired, data, size);
        buf_set_be32(&repaired, LENGTH_AT, (uint32_t)size - LENGTH_END);
        kafka_batch_stamp(buf_slice(&repaired), 1, false, repaired.data);
        if (!kafka_batch_validate(buf_slice(&repaired), PLAIN_MAX, &scratch, &batch, &reason))
            read_as_messages(&batch, &scratch);
    }
    buf_close(&repaired);
    buf_close(&scratch);
    return 0;
}
