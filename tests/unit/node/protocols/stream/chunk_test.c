#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <zlib.h>

#include "node/protocols/stream/chunk.h"
#include "node/protocols/stream/message.h"
#include "tests/unit/node/protocols/stream/chunk_read.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

static struct stream_chunk range_of(uint64_t offset, struct slice data, uint32_t messages, bool has_batch)
{
    return (struct stream_chunk){
        .offset = offset,
        .ms = 1005,
        .epoch = 7,
        .messages = messages,
        .entries = has_batch ? 1 : (uint16_t)messages,
        .size = (uint32_t)data.size,
        .crc = (uint32_t)crc32(0, data.data, (uInt)data.size),
        .has_batch = has_batch,
    };
}

static void neighbours_are_one_chunk_with_the_sum_of_all_bytes(void **state)
{
    (void)state;
    struct slice first = BYTES("\0\0\0\1a\0\0\0\1b"), second = BYTES("\0\0\0\2cd");
    struct stream_chunk chunk = {0}, back;
    struct stream_chunk one = range_of(5, first, 2, false), two = range_of(7, second, 1, false);
    struct slice entries;
    struct buf b = {0};
    assert_true(stream_chunk_join(&chunk, &one));
    assert_true(stream_chunk_join(&chunk, &two));
    stream_chunk_put_head(&b, &chunk);
    assert_int_equal(b.size, STREAM_CHUNK_HEAD_SIZE);
    buf_put_slice(&b, first);
    buf_put_slice(&b, second);
    assert_true(stream_chunk_read(buf_slice(&b), &back, &entries));
    assert_int_equal(back.offset, 5);
    assert_int_equal(back.ms, 1005);
    assert_int_equal(back.epoch, 7);
    assert_int_equal(back.entries, 3);
    assert_int_equal(back.messages, 3);
    assert_int_equal(entries.size, first.size + second.size);
    b.data[b.size - 1] ^= 1;
    assert_false(stream_chunk_read(buf_slice(&b), &back, &entries));
    buf_close(&b);
}

static void only_plain_neighbours_are_joined(void **state)
{
    (void)state;
    struct slice data = BYTES("\0\0\0\1a");
    struct stream_chunk chunk = {0}, gap = range_of(7, data, 1, false), batch = range_of(6, data, 3, true);
    struct stream_chunk first = range_of(5, data, 1, false), large = range_of(6, data, 1, false);
    assert_true(stream_chunk_join(&chunk, &first));
    assert_false(stream_chunk_join(&chunk, &gap));
    assert_false(stream_chunk_join(&chunk, &batch));
    large.size = STREAM_CHUNK_BYTES;
    assert_false(stream_chunk_join(&chunk, &large));
    large.size = 5;
    large.entries = UINT16_MAX;
    assert_false(stream_chunk_join(&chunk, &large));
    assert_int_equal(chunk.entries, 1);
    assert_int_equal(chunk.messages, 1);
    chunk = (struct stream_chunk){0};
    assert_true(stream_chunk_join(&chunk, &batch));
    first.offset = 9;
    assert_false(stream_chunk_join(&chunk, &first));
}

static void messages_of_both_versions_are_found(void **state)
{
    (void)state;
    struct stream_message m;
    struct reader r = reader_of(BYTES("\0\0\0\0\0\0\0\5\0\0\0\2hi"
                                      "\0\0\0\0\0\0\0\6\x90\0\2\0\0\1\0\0\0\0\3zip"));
    assert_true(stream_message_next(&r, 1, &m));
    assert_true(m.id == 5 && !m.batch && m.messages == 1 && slice_is(m.bytes, "hi") && m.entry.size == 6);
    assert_true(stream_message_next(&r, 1, &m));
    assert_true(m.id == 6 && m.batch && m.messages == 2 && m.compression == STREAM_GZIP && slice_is(m.bytes, "zip"));
    assert_false(stream_message_next(&r, 1, &m));
    assert_false(r.failed);
    r = reader_of(BYTES("\0\0\0\0\0\0\0\5\0\1f\0\0\0\2hi\0\0\0\0\0\0\0\6\xff\xff\0\0\0\0"));
    assert_true(stream_message_next(&r, 2, &m));
    assert_true(slice_is(m.filter, "f") && slice_is(m.bytes, "hi"));
    assert_true(stream_message_next(&r, 2, &m));
    assert_null(m.filter.data);
    assert_false(stream_message_next(&r, 2, &m));
    assert_false(r.failed);
}

static void bad_batches_are_known_and_bad_bytes_end_the_walk(void **state)
{
    (void)state;
    struct stream_message m;
    const struct slice batches[] = {
        BYTES("\x80\0\0\0\0\0\0\0\0\0\0"),          /* nothing in it */
        BYTES("\x80\0\2\0\0\0\5\0\0\0\5\0\0\0\1a"), /* two said, one there */
        BYTES("\xd0\0\1\0\0\0\5\0\0\0\5\0\0\0\1a"), /* a compression that nobody defined */
        BYTES("\x90\0\1\4\0\0\1\0\0\0\1a"),         /* more than 64 MiB when it is undone */
    };
    for (size_t i = 0; i < sizeof batches / sizeof batches[0]; i++) {
        struct reader r = reader_of(batches[i]);
        assert_true(stream_entry_next(&r, &m));
        assert_int_equal(m.messages, 0);
    }
    const struct slice damaged[] = {BYTES("\0\0\0\0\0\0\0\5"), BYTES("\0\0\0\0\0\0\0\5\0\0\0\3hi"), BYTES("\0")};
    for (size_t i = 0; i < sizeof damaged / sizeof damaged[0]; i++) {
        struct reader r = reader_of(damaged[i]);
        assert_false(stream_message_next(&r, 1, &m));
        assert_true(r.failed);
    }
    struct reader r = reader_of(BYTES("\0\0\0\0\0\0\0\5\xff\xff\x80\0\1\0\0\0\5\0\0\0\5\0\0\0\1a"));
    assert_false(stream_message_next(&r, 2, &m)); /* version 2 has no batches */
    assert_true(r.failed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neighbours_are_one_chunk_with_the_sum_of_all_bytes),
        cmocka_unit_test(only_plain_neighbours_are_joined),
        cmocka_unit_test(messages_of_both_versions_are_found),
        cmocka_unit_test(bad_batches_are_known_and_bad_bytes_end_the_walk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
