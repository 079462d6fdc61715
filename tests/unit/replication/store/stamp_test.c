/* A store refuses another segment under the name of one of its own. */
#include "replication/store/patch.h"
#include "replication/store/scrub.h"
#include "replication/store/store_internal.h"
#include "tests/unit/replication/store/store_bench.h"

#define SEGMENT BENCH_FOLDER "/seg-00000001-00000001.seg"

static struct store_bench *store_with(const char *text, uint64_t random, struct location *where)
{
    struct store_bench *b = bench_create();
    CHECK(b->store);
    b->store->params.random = random;
    if (random) store_stamp_segments(b->store);
    begin(b, 10);
    *where = add(b, text);
    finish_well(b, "state");
    return b;
}

/* Overwrites the file, as cp does. */
static void put_back(struct store_bench *to, const char *text, uint64_t random)
{
    struct location where;
    struct store_bench *from = store_with(text, random, &where);
    uint8_t *bytes;
    size_t size;
    assert_int_equal(fs_read_file(disk_fs(from->files.disk), SEGMENT, &bytes, &size, NULL), 0);
    assert_int_equal(fs_overwrite_file(disk_fs(to->files.disk), SEGMENT, slice_of(bytes, size), NULL), 0);
    mem_free(bytes);
    bench_destroy(from);
}

static void on_items(void *arg, const struct err *err)
{
    (void)arg;
    assert_null(err);
}

static bool item_is_intact(struct store_bench *b, struct location where)
{
    struct content_item item = {.name.kind = CONTENT_STREAM_BATCH + 1, .where = where, .exists = true};
    store_read_items(b->store, &item, 1, false, on_items, NULL);
    run_jobs(b);
    return item.is_intact;
}

static void a_start_refuses_it(void **state)
{
    (void)state;
    static const struct {
        uint64_t own, other;
        const char *text;
    } cases[] = {{1, 2, "theirs"}, {0, 2, "theirs"}, {1, 0, "a longer one"}, {0, 0, "a longer one"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct location where;
        struct err err;
        struct store_bench *b = store_with("my own", cases[i].own, &where);
        bench_close(b);
        put_back(b, cases[i].text, cases[i].other);
        assert_int_equal(bench_try_open(b, &err), ERR_CORRUPT);
        assert_non_null(strstr(err.text, "another segment"));
        bench_destroy(b);
    }
}

static void it_does_not_repair_a_damaged_file(void **state)
{
    (void)state;
    struct location where;
    struct store_bench *b = store_with("my own", 1, &where);
    disk_flip(b->files.disk, SEGMENT, where.offset);
    fetch(b, where);
    put_back(b, "theirs", 2);
    fetch(b, where);
    assert_int_equal(b->err.code, ERR_CORRUPT);
    assert_false(item_is_intact(b, where));
    put_back(b, "my own", 1);
    assert_true(item_is_intact(b, where));
    reads_as(b, where, "my own");
    bench_destroy(b);
}

static void scrubbing_and_compaction_find_it(void **state)
{
    (void)state;
    struct location where;
    uint64_t key = 0;
    struct store_bench *b = store_with("my own", 1, &where);
    put_back(b, "theirs", 2);
    struct file_check *check = store_scrub_next(b->store, STORE_FILE_SEGMENT, &key, UINT64_MAX);
    assert_int_equal(file_check_step(check, FILE_CHECK_STEP_MIN), FILE_CHECK_DAMAGED);
    file_check_destroy(check);
    begin(b, 11);
    checkpoint_move(b->checkpoint, where);
    finish(b, "state");
    assert_int_equal(b->err.code, ERR_CORRUPT);
    bench_destroy(b);
}

static void a_peer_replaces_it(void **state)
{
    (void)state;
    struct location where;
    struct store_bench *b = store_with("my own", 1, &where);
    put_back(b, "theirs", 2);
    struct content_item item = {.name.kind = CONTENT_STREAM_BATCH + 1, .where = where, .exists = true};
    item.bytes = (struct part){blob_copy("my own", where.size), 0, where.size};
    store_write_items(b->store, &item, 1, on_items, NULL);
    run_jobs(b);
    blob_unref(item.bytes.blob);
    reads_as(b, where, "my own");
    bench_destroy(b);
}

static void a_damaged_header_costs_no_message(void **state)
{
    (void)state;
    for (uint64_t at = 0; at < SEGMENT_HEADER_SIZE; at++) {
        struct location where;
        struct store_bench *b = store_with("my own", 1, &where);
        disk_flip(b->files.disk, SEGMENT, at);
        bench_reopen(b);
        reads_as(b, where, "my own");
        bench_destroy(b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_start_refuses_it),
        cmocka_unit_test(it_does_not_repair_a_damaged_file),
        cmocka_unit_test(scrubbing_and_compaction_find_it),
        cmocka_unit_test(a_peer_replaces_it),
        cmocka_unit_test(a_damaged_header_costs_no_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
