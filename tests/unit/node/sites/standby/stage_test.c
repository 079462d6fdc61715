/* A stage applies the primary's entries only up to a marker, and keeps the rest through a manifest. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "node/sites/standby/stage.h"

struct bench {
    struct stage stage;
    struct buf records, applied;
    uint64_t index, term;
};

static void add_record(struct bench *b, struct part header, const char *text)
{
    struct part parts[] = {header, {blob_copy(text, strlen(text)), 0, (uint32_t)strlen(text)}};
    struct entry *e = entry_create(ENTRY_COMMAND, ++b->index, b->term, parts, 2);
    record_encode(e, &b->records);
    entry_unref(e);
}

static void add_command(struct bench *b, const char *text)
{
    add_record(b, entry_header(1000), text);
}

static void add_fragment(struct bench *b, bool first, uint32_t chunk_size, const char *text)
{
    add_record(b, entry_piece_header(&(struct entry_piece){first, chunk_size, 1000}), text);
}

static void add_marker(struct bench *b, uint64_t cut)
{
    struct buf bytes = {0};
    site_entry_begin(&bytes, SITE_ENTRY_MARKER);
    marker_encode(&(struct marker){.cut = cut}, &bytes);
    buf_put_varint(&b->records, ++b->index);
    buf_put_varint(&b->records, b->term);
    buf_put_counted(&b->records, buf_slice(&bytes));
    buf_close(&bytes);
}

static bool ship_after(struct bench *b, uint64_t after, size_t missing_bytes)
{
    struct buf bytes = {0};
    buf_put_varint(&bytes, after);
    buf_put_varint(&bytes, b->index);
    buf_put_varint(&bytes, b->term);
    buf_put_varint(&bytes, 0);
    buf_put(&bytes, b->records.data, b->records.size - missing_bytes);
    struct part batch = {blob_copy(bytes.data, bytes.size), 0, (uint32_t)bytes.size};
    bool is_taken = stage_add(&b->stage, batch);
    blob_unref(batch.blob);
    buf_close(&bytes);
    return is_taken;
}

static void ship(struct bench *b)
{
    assert_true(ship_after(b, b->stage.index, 0));
    buf_clear(&b->records);
}

static void on_applied(void *arg, const struct entry *e)
{
    struct buf *applied = arg;
    struct marker marker;
    if (marker_of_entry(e, &marker)) {
        buf_printf(applied, "|%llu ", (unsigned long long)marker.cut);
        return;
    }
    struct slice last = part_slice(e->parts[e->part_count - 1]);
    size_t header = e->part_count == 1 ? ENTRY_HEADER_SIZE : 0;
    buf_printf(applied, "%.*s ", (int)(last.size - header), last.data + header);
}

static void expect_release(struct bench *b, uint64_t cut, const char *expected)
{
    buf_clear(&b->applied);
    stage_release(&b->stage, cut, on_applied, &b->applied);
    buf_put_u8(&b->applied, 0);
    assert_string_equal((const char *)b->applied.data, expected);
}

static void pass_through_manifest(struct bench *b)
{
    struct buf bytes = {0}, before = {0}, after = {0};
    stage_digest(&b->stage, &before);
    stage_encode(&b->stage, &bytes);
    stage_close(&b->stage);
    struct reader r = reader_of(buf_slice(&bytes));
    stage_decode(&b->stage, &r);
    assert_false(r.failed || reader_left(&r));
    stage_digest(&b->stage, &after);
    assert_true(slice_equal(buf_slice(&before), buf_slice(&after)));
    buf_close(&bytes);
    buf_close(&before);
    buf_close(&after);
}

static void nothing_is_applied_beyond_the_released_marker(void **state)
{
    struct bench *b = *state;
    add_command(b, "a");
    add_marker(b, 5);
    add_command(b, "b");
    add_marker(b, 7);
    add_command(b, "c");
    ship(b);
    expect_release(b, 4, "");
    expect_release(b, 6, "a |5 ");
    pass_through_manifest(b);
    expect_release(b, 100, "b |7 ");
    add_marker(b, 8);
    ship(b);
    expect_release(b, 8, "c |8 ");
    assert_int_equal(b->stage.entries.bytes, 0);
}

static void a_repeated_skipping_or_truncated_batch_changes_nothing(void **state)
{
    struct bench *b = *state;
    add_command(b, "a");
    add_marker(b, 1);
    assert_false(ship_after(b, 1, 0));
    assert_false(ship_after(b, 0, 1));
    assert_true(ship_after(b, 0, 0));
    assert_false(ship_after(b, 0, 0));
    expect_release(b, 1, "a |1 ");
}

static void a_late_marker_of_an_older_cut_releases_nothing(void **state)
{
    struct bench *b = *state;
    add_marker(b, 9);
    add_command(b, "a");
    add_marker(b, 3);
    ship(b);
    expect_release(b, 9, "|9 ");
}

static void a_chunk_is_joined_across_a_cut_and_a_manifest(void **state)
{
    struct bench *b = *state;
    add_fragment(b, true, 4, "ab");
    add_command(b, "x");
    add_marker(b, 1);
    add_fragment(b, false, 4, "cd");
    add_marker(b, 2);
    ship(b);
    expect_release(b, 1, "x |1 ");
    pass_through_manifest(b);
    expect_release(b, 2, "abcd |2 ");
}

static void a_new_term_discards_an_incomplete_chunk(void **state)
{
    struct bench *b = *state;
    add_fragment(b, true, 4, "ab");
    b->term++;
    add_fragment(b, false, 4, "cd");
    add_marker(b, 1);
    ship(b);
    expect_release(b, 1, "|1 ");
}

static int set_up(void **state)
{
    struct bench *b = *state = mem_zalloc(sizeof *b);
    b->term = 1;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    stage_close(&b->stage);
    buf_close(&b->records);
    buf_close(&b->applied);
    mem_free(b);
    return 0;
}

#define STAGE_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        STAGE_TEST(nothing_is_applied_beyond_the_released_marker),
        STAGE_TEST(a_repeated_skipping_or_truncated_batch_changes_nothing),
        STAGE_TEST(a_late_marker_of_an_older_cut_releases_nothing),
        STAGE_TEST(a_chunk_is_joined_across_a_cut_and_a_manifest),
        STAGE_TEST(a_new_term_discards_an_incomplete_chunk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
