/* What AMQP 0-9-1 sees of a log's line: single messages, and those of sub-batches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/kafka/compression.h"
#include "node/queue/content/log_line.h"

static void put_entry(struct buf *b, const char *body)
{
    buf_put_be32(b, (uint32_t)strlen(body));
    buf_put_slice(b, slice_str(body));
}

static void put_batch(struct buf *b, uint8_t compression, uint16_t messages, struct slice bytes)
{
    buf_put_u8(b, (uint8_t)(0x80 | compression << 4));
    buf_put_be16(b, messages);
    buf_put_be32(b, compression ? 100 : (uint32_t)bytes.size);
    buf_put_be32(b, (uint32_t)bytes.size);
    buf_put_slice(b, bytes);
}

static void expect(struct log_line_reader *l, uint64_t offset, const char *body, const char *original)
{
    struct log_message m;
    struct buf scratch = {0};
    struct content c;
    assert_true(log_line_next(l, &m));
    assert_int_equal(m.offset, offset);
    log_message_read(&m, slice_str("clicks"), &scratch, &c);
    assert_true(slice_is(c.body, body));
    assert_true(slice_is(c.routing_key, "clicks"));
    if (original) assert_true(slice_is(c.properties, original));
    else assert_null(m.original.data);
    buf_close(&scratch);
}

static void only_unreadable_messages_leave_a_gap(void **state)
{
    (void)state;
    struct buf data = {0}, pair = {0}, piece = {0};
    struct run_line line = {.first = 10, .messages = 15, .entries = 8};
    struct run_piece p;
    struct log_line_reader l;
    struct log_message m;
    put_entry(&pair, "b");
    put_entry(&pair, "c");
    put_entry(&data, "a");
    put_batch(&data, 0, 2, buf_slice(&pair));
    for (enum kafka_compression format = KAFKA_GZIP; format <= KAFKA_ZSTD; format++) {
        struct buf packed = {0};
        kafka_compress(format, buf_slice(&pair), &packed);
        put_batch(&data, (uint8_t)format, 2, buf_slice(&packed));
        buf_close(&packed);
    }
    put_batch(&data, 1, 3, slice_str("squeezed"));
    put_entry(&data, "g");
    line.size = (uint32_t)data.size;
    buf_put_varint(&data, 7); /* the place of "g" among the entries */
    buf_put_counted(&data, slice_str("as sent"));
    line.extra = (uint32_t)data.size - line.size;
    buf_put_le32(&piece, 1);
    buf_put_le32(&piece, RUN_VERSION);
    buf_put(&piece, &line, sizeof line);
    buf_put_slice(&piece, buf_slice(&data));
    struct blob *blob = blob_copy(piece.data, piece.size);
    assert_true(run_piece_open((struct part){blob, 0, blob->size}, &p));
    line = run_piece_line(&p, 0);
    log_line_open(&l, &p, &line);
    expect(&l, 10, "a", NULL);
    for (uint64_t offset = 11; offset < 21; offset += 2) {
        expect(&l, offset, "b", NULL);
        expect(&l, offset + 1, "c", NULL);
    }
    assert_false(l.has_skipped);
    expect(&l, 24, "g", "as sent");
    assert_true(l.has_skipped);
    assert_false(log_line_next(&l, &m));
    log_line_close(&l);
    blob_unref(blob);
    buf_close(&data);
    buf_close(&pair);
    buf_close(&piece);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_unreadable_messages_leave_a_gap)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
