#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>

#include "node/protocols/stream/frame.h"
#include "tests/unit/node/protocols/stream/recorded.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

static struct slice bytes_of(struct buf *b, const char *hex)
{
    buf_clear(b);
    for (; *hex; hex += 2) {
        unsigned byte;
        assert_int_equal(sscanf(hex, "%2x", &byte), 1);
        buf_put_u8(b, (uint8_t)byte);
    }
    return buf_slice(b);
}

static struct stream_frame read_recorded(struct buf *b, const char *name, bool answer)
{
    for (size_t i = 0; i < sizeof recorded / sizeof recorded[0]; i++) {
        struct stream_frame f;
        if (strcmp(recorded[i].name, name) != 0) continue;
        assert_int_equal(stream_frame_read(bytes_of(b, recorded[i].hex), &f), STREAM_PARSE_DONE);
        if (f.answer == answer) return f;
    }
    fail_msg("nothing recorded as %s", name);
    return (struct stream_frame){0};
}

static void what_rabbitmq_and_its_clients_say_is_read_and_put_alike(void **state)
{
    (void)state;
    struct buf raw = {0}, again = {0};
    for (size_t i = 0; i < sizeof recorded / sizeof recorded[0]; i++) {
        struct slice frame = bytes_of(&raw, recorded[i].hex);
        struct stream_frame f;
        size_t size;
        assert_int_equal(stream_frame_cut(frame, 0, &size), STREAM_PARSE_DONE);
        assert_int_equal(size, frame.size);
        if (stream_frame_read(frame, &f) != STREAM_PARSE_DONE) fail_msg("%s", recorded[i].name);
        buf_clear(&again);
        stream_frame_put(&again, &f);
        assert_int_equal(again.size, frame.size);
        assert_memory_equal(again.data, frame.data, frame.size);
        /* cut anywhere, it is refused, unless it may end there */
        bool free_end = f.key == STREAM_PUBLISH || f.key == STREAM_DELIVER || f.key == STREAM_SUBSCRIBE;
        free_end |= !f.answer && (f.key == STREAM_PEER_PROPERTIES || f.key == STREAM_CREATE || f.key == STREAM_METADATA ||
                                  f.key == STREAM_EXCHANGE_COMMAND_VERSIONS || f.key == STREAM_CREATE_SUPER_STREAM);
        for (size_t left = 8; !free_end && left < frame.size; left++)
            assert_int_equal(stream_frame_read(slice_of(frame.data, left), &f), STREAM_PARSE_BAD_FIELDS);
    }
    buf_close(&raw);
    buf_close(&again);
}

static void lists_are_walked(void **state)
{
    (void)state;
    struct buf raw = {0};
    struct stream_item item;
    struct slice value;
    struct stream_frame f = read_recorded(&raw, "metadata", true);
    struct reader r = reader_of(f.list.items);
    assert_true(stream_item_next(&r, STREAM_BROKERS, &item));
    assert_true(slice_is(item.text, "localhost"));
    r = reader_of(f.more.items);
    assert_true(stream_item_next(&r, STREAM_STREAMS, &item));
    assert_true(slice_is(item.text, "s1") && item.code == STREAM_OK && item.refs.count == 0);
    assert_true(stream_item_next(&r, STREAM_STREAMS, &item));
    assert_true(slice_is(item.text, "none") && item.code == STREAM_DOES_NOT_EXIST && item.key == UINT16_MAX);
    assert_false(stream_item_next(&r, STREAM_STREAMS, &item));
    assert_false(r.failed);
    f = read_recorded(&raw, "create", false);
    assert_true(stream_pair_find(&f.properties, "max-age", &value) && slice_is(value, "1h"));
    assert_false(stream_pair_find(&f.properties, "max-length-bytes", &value));
    buf_close(&raw);
}

static void frames_are_cut_and_measured(void **state)
{
    (void)state;
    size_t size = 0;
    assert_int_equal(stream_frame_cut(BYTES("\0\0\0"), 10, &size), STREAM_PARSE_MORE);
    assert_int_equal(stream_frame_cut(BYTES("\0\0\0\5xxxx"), 10, &size), STREAM_PARSE_MORE);
    assert_int_equal(size, 9);
    assert_int_equal(stream_frame_cut(BYTES("\0\0\0\4xxxxyy"), 10, &size), STREAM_PARSE_DONE);
    assert_int_equal(size, 8);
    assert_int_equal(stream_frame_cut(BYTES("\0\0\0\x0b"), 10, &size), STREAM_PARSE_TOO_LARGE);
    assert_int_equal(stream_frame_cut(BYTES("\0\0\0\3"), 10, &size), STREAM_PARSE_BAD_SIZE);
    assert_int_equal(stream_frame_cut(BYTES("\xff\0\0\0"), 0, &size), STREAM_PARSE_MORE);
}

static void what_nobody_says_is_unknown_and_keeps_its_correlation(void **state)
{
    (void)state;
    struct stream_frame f;
    const struct slice cases[] = {
        BYTES("\0\0\0\x08\0\x63\0\1\0\0\0\7"), /* a key that is nobody's */
        BYTES("\0\0\0\x08\0\x12\0\2\0\0\0\7"), /* a version that is not there yet */
        BYTES("\0\0\0\x08\0\x12\0\0\0\0\0\7"), /* and one that never was */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(stream_frame_read(cases[i], &f), STREAM_PARSE_UNKNOWN);
        assert_int_equal(f.correlation, 7);
    }
    /* an answer to a command that has none */
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\4\x80\x17\0\1"), &f), STREAM_PARSE_UNKNOWN);
    /* an offset of a sixth kind */
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\x0f\0\7\0\1\0\0\0\1\1\0\1s\0\6\0\1"), &f),
                     STREAM_PARSE_BAD_FIELDS);
    /* a list that says it is longer than any frame */
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\x0f\0\x1d\0\1\0\0\0\1\0\1s\xff\xff\xff\xff"), &f),
                     STREAM_PARSE_BAD_FIELDS);
}

static void frames_are_accepted_as_rabbitmq_accepts_them(void **state)
{
    (void)state;
    struct stream_frame f;
    struct slice value;
    /* A ConsumerUpdate response with a number after "first", and one that refuses but has an offset. */
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\x14\x80\x1a\0\1\0\0\0\1\0\1\0\1\0\0\0\0\0\0\0\7"), &f),
                     STREAM_PARSE_DONE);
    assert_int_equal(f.offset.type, STREAM_OFFSET_FIRST);
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\x0c\x80\x1a\0\1\0\0\0\1\0\x0f\0\3"), &f), STREAM_PARSE_DONE);
    assert_int_equal(f.offset.type, STREAM_OFFSET_NEXT);
    /* A Create that counts no arguments, and has one of them twice. */
    assert_int_equal(stream_frame_read(BYTES("\0\0\0\x1b\0\x0d\0\1\0\0\0\1\0\1s\0\0\0\0\0\1k\0\1x\0\1k\0\1y"), &f),
                     STREAM_PARSE_DONE);
    assert_int_equal(f.properties.count, 2);
    assert_true(stream_pair_find(&f.properties, "k", &value) && slice_is(value, "y"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_rabbitmq_and_its_clients_say_is_read_and_put_alike),
        cmocka_unit_test(lists_are_walked),
        cmocka_unit_test(frames_are_accepted_as_rabbitmq_accepts_them),
        cmocka_unit_test(frames_are_cut_and_measured),
        cmocka_unit_test(what_nobody_says_is_unknown_and_keeps_its_correlation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
