/* Kafka's record batches and their compression. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/kafka/batch.h"

#define LITERAL(text) slice_of(text, sizeof(text) - 1)

static void build(struct buf *out, uint16_t attributes)
{
    struct kafka_batch_builder builder;
    buf_clear(out);
    kafka_batch_begin(&builder, out, 0);
    builder.batch.attributes = attributes;
    kafka_batch_add(&builder, &(struct kafka_record){.timestamp = 900, .key = slice_str("")});
    kafka_batch_add(&builder, &(struct kafka_record){.timestamp = 5, .value = slice_str("value")});
    kafka_batch_end(&builder);
}

static enum kafka_error validate(struct slice bytes, struct kafka_batch *batch)
{
    struct buf scratch = {0};
    const char *reason = NULL;
    enum kafka_error error = kafka_batch_validate(bytes, SIZE_MAX, &scratch, batch, &reason);
    assert_int_equal(!error, !reason);
    buf_close(&scratch);
    return error;
}

static void records_survive_every_compression(void **state)
{
    (void)state;
    struct buf out = {0}, scratch = {0};
    struct kafka_batch batch;
    struct kafka_records records;
    struct kafka_record record;
    for (int format = KAFKA_UNCOMPRESSED; format <= KAFKA_ZSTD; format++) {
        build(&out, (uint16_t)format);
        kafka_batch_stamp(buf_slice(&out), KAFKA_NO_TIMESTAMP, true, out.data);
        buf_set_be64(&out, 0, 40); /* the base offset */
        assert_int_equal(validate(buf_slice(&out), &batch), KAFKA_OK);
        assert_true(batch.max_timestamp == 900 && batch.min_timestamp == 5 && batch.lacks_key);
        assert_true(kafka_records_open(&records, &batch, &scratch));
        assert_true(kafka_records_next(&records, &record));
        assert_true(record.key.data && !record.key.size && !record.value.data);
        assert_true(kafka_records_next(&records, &record));
        assert_true(record.offset == 41 && record.timestamp == 5 && !record.key.data &&
                    slice_is(record.value, "value"));
        assert_false(kafka_records_next(&records, &record));
    }
    buf_close(&out);
    buf_close(&scratch);
}

static void a_compacted_batch_is_readable_but_no_producer_may_send_it(void **state)
{
    (void)state;
    const int64_t offsets[] = {43, 44, 1000};
    for (size_t count = 0; count <= sizeof offsets / sizeof *offsets; count++) {
        struct buf out = {0}, scratch = {0};
        struct kafka_batch_builder builder;
        struct kafka_batch batch;
        struct kafka_records records;
        struct kafka_record record;
        kafka_batch_begin(&builder, &out, 40);
        builder.batch.attributes = KAFKA_GZIP;
        for (size_t i = 0; i < count; i++) kafka_batch_add_at(&builder, &(struct kafka_record){.offset = offsets[i]});
        builder.batch.span = 2000;
        kafka_batch_end(&builder);
        struct reader r = reader_of(buf_slice(&out));
        assert_true(kafka_batch_next(&r, &batch));
        assert_true(batch.count == count && batch.span == 2000);
        assert_true(kafka_records_open(&records, &batch, &scratch));
        for (size_t i = 0; i < count; i++)
            assert_true(kafka_records_next(&records, &record) && record.offset == offsets[i]);
        assert_false(kafka_records_next(&records, &record) || records.rest.failed);
        assert_int_equal(validate(buf_slice(&out), &batch), KAFKA_INVALID_RECORD);
        buf_close(&out);
        buf_close(&scratch);
    }
}

static void invalid_batches_are_refused(void **state)
{
    (void)state;
    static const struct {
        size_t at;
        uint8_t value;
        enum kafka_error error;
    } changes[] = {
        {16, 1, KAFKA_INVALID_RECORD}, /* The magic. */
        {22, KAFKA_BATCH_TRANSACTIONAL, KAFKA_INVALID_RECORD},
        {22, KAFKA_BATCH_CONTROL, KAFKA_INVALID_RECORD},
        {22, KAFKA_GZIP, KAFKA_INVALID_RECORD},
        {22, 5, KAFKA_UNSUPPORTED_COMPRESSION_TYPE},
        {43, 0, KAFKA_INVALID_RECORD}, /* A producer without a sequence number. */
        {60, 3, KAFKA_INVALID_RECORD}, /* The count. */
        {64, 2, KAFKA_INVALID_RECORD}, /* The first offset delta. */
        {67, 2, KAFKA_INVALID_RECORD}, /* The first header count. */
    };
    struct buf out = {0};
    struct kafka_batch batch;
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        build(&out, 0);
        out.data[changes[i].at] = changes[i].value;
        kafka_batch_stamp(buf_slice(&out), 1, false, out.data); /* This renews the checksum. */
        assert_int_equal(validate(buf_slice(&out), &batch), changes[i].error);
    }
    build(&out, 0);
    for (size_t size = 1; size < out.size; size++)
        assert_int_equal(validate(slice_of(out.data, size), &batch), KAFKA_CORRUPT_MESSAGE);
    out.data[out.size - 2] ^= 1;
    assert_int_equal(validate(buf_slice(&out), &batch), KAFKA_CORRUPT_MESSAGE);
    buf_close(&out);
}

static void decompression_stops_at_the_limit(void **state)
{
    (void)state;
    static const uint8_t zeros[300000];
    for (enum kafka_compression format = KAFKA_GZIP; format <= KAFKA_ZSTD; format++) {
        struct buf packed = {0}, plain = {0};
        kafka_compress(format, slice_of(zeros, sizeof zeros), &packed);
        assert_int_equal(kafka_decompress(format, buf_slice(&packed), 1000, &plain), KAFKA_DECOMPRESS_TOO_LARGE);
        assert_true(plain.capacity <= 4096);
        assert_int_equal(kafka_decompress(format, buf_slice(&packed), sizeof zeros - 1, &plain),
                         KAFKA_DECOMPRESS_TOO_LARGE);
        assert_int_equal(kafka_decompress(format, buf_slice(&packed), sizeof zeros, &plain), KAFKA_DECOMPRESSED);
        assert_true(slice_equal(buf_slice(&plain), slice_of(zeros, sizeof zeros)));
        packed.size--;
        assert_int_equal(kafka_decompress(format, buf_slice(&packed), sizeof zeros, &plain), KAFKA_DECOMPRESS_INVALID);
        buf_close(&packed);
        buf_close(&plain);
    }
}

static void snappy_has_three_framings(void **state)
{
    (void)state;
    const struct slice inputs[] = {LITERAL("\2\4xy"), LITERAL("\202SNAPPY\0\0\0\0\1\0\0\0\1\0\0\0\3\1\0x\0\0\0\3\1\0y"),
                                   LITERAL("\377\6\0\0sNaPpY\0\7\0\0....\1\0x\1\5\0\0....y")};
    struct buf plain = {0};
    for (size_t i = 0; i < sizeof inputs / sizeof *inputs; i++) {
        assert_int_equal(kafka_decompress(KAFKA_SNAPPY, inputs[i], 2, &plain), KAFKA_DECOMPRESSED);
        assert_true(slice_is(buf_slice(&plain), "xy"));
        assert_int_equal(kafka_decompress(KAFKA_SNAPPY, inputs[i], 1, &plain), KAFKA_DECOMPRESS_TOO_LARGE);
    }
    buf_close(&plain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_survive_every_compression),
        cmocka_unit_test(a_compacted_batch_is_readable_but_no_producer_may_send_it),
        cmocka_unit_test(invalid_batches_are_refused),
        cmocka_unit_test(decompression_stops_at_the_limit),
        cmocka_unit_test(snappy_has_three_framings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
