/* How a stream is cut into chunks: by credit, timestamp, frame size and the committed chunk id. */
#include <stdio.h>

#include "tests/unit/node/protocols/stream/chunk_read.h"
#include "tests/unit/node/protocols/stream/talk.h"

static const struct stream_offset first = {STREAM_OFFSET_FIRST, 0};

static void open_with_publisher(struct harness *h, uint32_t frame_max)
{
    harness_init(h);
    log_in(h);
    say(h, (struct stream_frame){.key = STREAM_TUNE, .frame_max = frame_max});
    ask(h, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
    while (hears(h).key) continue;
    create(h, "s", STREAM_OK);
    declare(h, 1, "", STREAM_OK);
}

static void store(struct harness *h, const char *letters)
{
    publish(h, 1, 1, letters);
    expect_confirm(h, 1, 1, (uint32_t)strlen(letters));
}

static struct stream_chunk next_chunk(struct harness *h, uint64_t *committed)
{
    struct stream_frame f = hears(h);
    struct stream_chunk chunk;
    struct slice entries;
    assert_int_equal(f.key, STREAM_DELIVER);
    assert_true(stream_chunk_read(f.bytes, &chunk, &entries));
    *committed = f.number;
    return chunk;
}

static void each_chunk_costs_one_credit_and_has_its_own_timestamp(void **state)
{
    (void)state;
    struct harness h;
    uint64_t committed;
    open_with_publisher(&h, 0);
    for (h.now_ms = 2000; h.now_ms < 2005; h.now_ms++) store(&h, "a");
    subscribe(&h, 1, first, 0, STREAM_OK);
    for (uint64_t i = 0; i < 4; i++) { /* The fifth chunk is still held when the session ends. */
        expect_nothing(&h);
        say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 1, .credit = 1});
        struct stream_chunk chunk = next_chunk(&h, &committed);
        assert_int_equal(chunk.offset, i);
        assert_int_equal(chunk.ms, 2000 + i);
    }
    harness_close(&h);
}

static void the_last_chunk_begins_at_the_committed_chunk_id(void **state)
{
    (void)state;
    struct harness h;
    uint64_t committed;
    open_with_publisher(&h, 0);
    ask(&h, (struct stream_frame){.key = STREAM_EXCHANGE_COMMAND_VERSIONS, .list = {1, BYTES("\0\10\0\1\0\2")}});
    expect(&h, STREAM_EXCHANGE_COMMAND_VERSIONS, STREAM_OK);
    store(&h, "ab");
    store(&h, "cd");
    store(&h, "efg");
    subscribe(&h, 1, first, 9, STREAM_OK);
    assert_int_equal(next_chunk(&h, &committed).messages, 4); /* The same timestamp allows one chunk. */
    assert_int_equal(committed, 4);
    assert_int_equal(next_chunk(&h, &committed).offset, 4);
    assert_int_equal(committed, 4);
    harness_close(&h);
}

static void chunks_fit_into_the_agreed_frame_size(void **state)
{
    (void)state;
    enum { FRAME_MAX = 100, MESSAGES = 30 };
    struct harness h;
    uint64_t committed, offset = 0;
    open_with_publisher(&h, FRAME_MAX);
    for (unsigned i = 0; i < MESSAGES / 5; i++) store(&h, "abcde");
    subscribe(&h, 1, first, 100, STREAM_OK);
    while (offset < MESSAGES) {
        size_t before = h.read;
        struct stream_chunk chunk = next_chunk(&h, &committed);
        assert_true(h.read - before <= FRAME_MAX);
        assert_int_equal(chunk.offset, offset);
        offset += chunk.messages;
    }
    expect_nothing(&h);
    harness_close(&h);
}

static void a_batch_is_split_but_a_large_message_is_not(void **state)
{
    (void)state;
    struct harness h;
    open_with_publisher(&h, 75); /* The headers leave room for two entries of five bytes. */
    store(&h, "abcde");
    subscribe(&h, 1, first, 2, STREAM_OK);
    expect_chunk(&h, 1, 0, "ab");
    expect_chunk(&h, 1, 2, "cd");
    expect_nothing(&h);
    harness_close(&h);
    open_with_publisher(&h, 40);
    store(&h, "ab");
    subscribe(&h, 1, first, 2, STREAM_OK);
    expect_chunk(&h, 1, 0, "a");
    expect_chunk(&h, 1, 1, "b");
    harness_close(&h);
}

static void confirms_fit_into_the_agreed_frame_size(void **state)
{
    (void)state;
    struct harness h;
    open_with_publisher(&h, 45); /* Room for four ids. */
    h.silent = true;
    for (uint64_t id = 0; id < 6; id += 2) publish(&h, 1, id, "ab");
    for (uint64_t tag = 1; tag <= 3; tag++) session_confirm(h.session, 1, tag, true);
    harness_flush(&h);
    expect_confirm(&h, 1, 0, 4);
    expect_confirm(&h, 1, 4, 2);
    harness_close(&h);
}

static void full_output_delays_the_rest_of_a_piece(void **state)
{
    (void)state;
    struct harness h;
    open_with_publisher(&h, 0);
    store(&h, "a");
    store(&h, "b");
    subscribe(&h, 1, first, 0, STREAM_OK);
    h.settings.output_high_water = session_output(h.session)->size + 1;
    say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 1, .credit = 9});
    expect_chunk(&h, 1, 0, "a");
    expect_nothing(&h);
    session_output(h.session)->size = h.read = 0;
    session_drained(h.session, h.now_ms);
    expect_chunk(&h, 1, 1, "b");
    harness_close(&h);
}

static void no_filter_value_is_ignored(void **state)
{
    (void)state;
    for (uint32_t count = 200; count <= 20000; count *= 10) {
        struct harness h;
        struct buf pairs = {0};
        char key[32];
        open_with_publisher(&h, 0);
        const struct slice published[] = {BYTES("\0\0\0\0\0\0\0\1\0\2eu\0\0\0\1a"),
                                          BYTES("\0\0\0\0\0\0\0\2\0\2us\0\0\0\1b")};
        for (size_t i = 0; i < 2; i++) {
            say(&h, (struct stream_frame){.key = STREAM_PUBLISH, .version = 2, .id = 1, .bytes = published[i]});
            expect_confirm(&h, 1, i + 1, 1);
        }
        for (uint32_t i = 1; i <= count; i++) {
            snprintf(key, sizeof key, "filter.%u", i);
            stream_item_put(
                &pairs, STREAM_PAIRS,
                &(struct stream_item){.text = slice_str(key), .value = slice_str(i == count ? "us" : "uk")});
        }
        ask(&h, (struct stream_frame){.key = STREAM_SUBSCRIBE,
                                      .stream = slice_str("s"),
                                      .offset = first,
                                      .credit = 9,
                                      .properties = {count, buf_slice(&pairs)}});
        expect(&h, STREAM_SUBSCRIBE, count > 16384 ? STREAM_PRECONDITION_FAILED : STREAM_OK);
        if (count <= 16384) expect_chunk(&h, 0, 1, "b");
        expect_nothing(&h);
        buf_close(&pairs);
        harness_close(&h);
    }
}

static void a_timestamp_resolves_to_the_offset_of_its_chunk(void **state)
{
    (void)state;
    struct harness h;
    open_with_publisher(&h, 0);
    for (h.now_ms = 2000; h.now_ms < 2003; h.now_ms++) store(&h, "ab");
    ask(&h, (struct stream_frame){
                .key = STREAM_RESOLVE_OFFSET_SPEC, .stream = slice_str("s"), .offset = {STREAM_OFFSET_TIME, 2001}});
    struct stream_frame f = hears(&h);
    assert_int_equal(f.code, STREAM_OK);
    assert_int_equal(f.offset.value, 2);
    create(&h, "empty", STREAM_OK); /* No piece comes from it. */
    ask(&h, (struct stream_frame){
                .key = STREAM_RESOLVE_OFFSET_SPEC, .stream = slice_str("empty"), .offset = {STREAM_OFFSET_TIME, 1}});
    session_tick(h.session, session_deadline_ms(h.session));
    expect(&h, STREAM_RESOLVE_OFFSET_SPEC, STREAM_NOT_AVAILABLE);
    harness_close(&h);
}

static void a_wrong_uncompressed_size_is_corrected(void **state)
{
    (void)state;
    struct harness h;
    open_with_publisher(&h, 0);
    say(&h, (struct stream_frame){
                .key = STREAM_PUBLISH, .id = 1, .bytes = BYTES("\0\0\0\0\0\0\0\1\x80\0\1\0\0\0\1\0\0\0\5\0\0\0\1a")});
    expect_confirm(&h, 1, 1, 1);
    assert_true(slice_equal(buf_slice(&h.logs[0].data), BYTES("\x80\0\1\0\0\0\5\0\0\0\5\0\0\0\1a")));
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_chunk_costs_one_credit_and_has_its_own_timestamp),
        cmocka_unit_test(the_last_chunk_begins_at_the_committed_chunk_id),
        cmocka_unit_test(chunks_fit_into_the_agreed_frame_size),
        cmocka_unit_test(a_batch_is_split_but_a_large_message_is_not),
        cmocka_unit_test(confirms_fit_into_the_agreed_frame_size),
        cmocka_unit_test(full_output_delays_the_rest_of_a_piece),
        cmocka_unit_test(no_filter_value_is_ignored),
        cmocka_unit_test(a_timestamp_resolves_to_the_offset_of_its_chunk),
        cmocka_unit_test(a_wrong_uncompressed_size_is_corrected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
