/* The checks of a store's files find every flipped bit, whatever the size of their steps, and blame no other change. */
#include "replication/store/run.h"
#include "replication/store/scrub.h"
#include "tests/unit/replication/store/store_bench.h"

enum {
    STEP = FILE_CHECK_STEP_MIN,
    SEGMENT_HEADER = 16,
    INDEX_HEADER = 64,
    RUN = 7,
};

static const uint32_t sizes[] = {0,  1,   90,  380, 1500,
                                 12, 488, 500, 3}; /* Headers and contents cross step boundaries. */
static const uint32_t steps[] = {STEP, STEP + 13, 1 << 20};

static const char *text_of_size(uint32_t size)
{
    static char text[2000];
    for (uint32_t i = 0; i < size; i++) text[i] = (char)('a' + (i + size) % 26);
    text[size] = 0;
    return text;
}

static void append(struct store_bench *b, struct run *run, uint32_t size, uint32_t extra)
{
    struct blob *blob = blob_copy(text_of_size(size + extra), size + extra);
    struct run_line line = {.first = run_next(run), .size = size, .extra = extra, .messages = 1, .entries = 1};
    runs_next_entry(b->store);
    run_append(run, &line, (struct part){blob, 0, blob->size});
    blob_unref(blob);
}

static void write_runs(struct store_bench *b)
{
    runs_turn(b->store, 0);
    run_jobs(b);
}

static struct run *fill_run(struct store_bench *b)
{
    struct run *run = run_begin(b->store, RUN, 3, 0);
    for (size_t i = 1; i < sizeof sizes / sizeof sizes[0]; i++) append(b, run, sizes[i], i % 3 ? 0 : 600);
    write_runs(b);
    return run;
}

static void fill_segment(struct store_bench *b)
{
    begin(b, 10);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) add(b, text_of_size(sizes[i]));
    checkpoint_add_raw(b->checkpoint, slice_str("a page index"));
    finish_well(b, text_of_size(1500));
}

static struct file_check *first_check(struct store_bench *b, enum store_file_kind kind)
{
    uint64_t key = 0;
    return store_scrub_next(b->store, kind, &key, store_scrub_end(b->store, kind));
}

static enum file_check_result run_to_end(struct file_check *check, uint32_t step)
{
    enum file_check_result result;
    do {
        result = file_check_step(check, step);
        assert_true(check->read_bytes <= step + sizeof(uint64_t)); /* A manifest's checksum is read in each step. */
    } while (result == FILE_CHECK_MORE);
    return result;
}

static void expect(struct store_bench *b, enum store_file_kind kind, enum file_check_result wanted, const char *path)
{
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct file_check *check = first_check(b, kind);
        assert_int_equal(run_to_end(check, steps[i]), wanted);
        if (wanted == FILE_CHECK_DAMAGED) assert_non_null(strstr(check->err.text, path));
        file_check_destroy(check);
    }
}

static void expect_all_damage_found(struct store_bench *b, enum store_file_kind kind, const char *name, uint64_t from)
{
    char path[200];
    struct fs *fs = disk_fs(b->files.disk);
    struct file *file;
    snprintf(path, sizeof path, "%s", name);
    uint64_t size = disk_file_size(b->files.disk, path);
    assert_true(size > STEP);
    for (uint64_t at = from; at < size; at++) {
        assert_true(disk_flip(b->files.disk, path, at));
        expect(b, kind, FILE_CHECK_DAMAGED, path);
        disk_flip(b->files.disk, path, at);
    }
    expect(b, kind, FILE_CHECK_INTACT, path);
    assert_int_equal(fs->open(fs, path, 0, &file, NULL), 0);
    assert_int_equal(fs->truncate(file, size - 1, NULL), 0);
    fs->close(file);
    expect(b, kind, FILE_CHECK_DAMAGED, path);
    assert_int_equal(fs->unlink(fs, path, NULL), 0);
    expect(b, kind, FILE_CHECK_DAMAGED, path);
}

static int set_up(void **state)
{
    *state = bench_create();
    return 0;
}

static int tear_down(void **state)
{
    run_jobs(*state);
    bench_destroy(*state);
    return 0;
}

static void all_damage_in_a_segment_is_found(void **state)
{
    struct store_bench *b = *state;
    fill_segment(b);
    expect_all_damage_found(b, STORE_FILE_SEGMENT, disk_name(b->files.disk, BENCH_FOLDER "/seg-", 0), SEGMENT_HEADER);
}

static void all_damage_in_a_manifest_is_found(void **state)
{
    fill_segment(*state);
    expect_all_damage_found(*state, STORE_FILE_MANIFEST, BENCH_FOLDER "/manifest", 0);
}

static void all_damage_in_a_stream_is_found(void **state)
{
    struct store_bench *b = *state;
    fill_run(b);
    expect_all_damage_found(b, STORE_FILE_STREAM, disk_name(b->files.disk, BENCH_FOLDER "/run-", 0), 0);
}

static void all_damage_in_a_stream_index_is_found(void **state)
{
    struct store_bench *b = *state;
    fill_run(b);
    const char *index = disk_name(b->files.disk, BENCH_FOLDER "/run-", 1);
    disk_flip(b->files.disk, index, 0);
    expect(b, STORE_FILE_STREAM, FILE_CHECK_DAMAGED, index);
    disk_flip(b->files.disk, index, 0);
    expect_all_damage_found(b, STORE_FILE_STREAM, index, INDEX_HEADER);
}

static void a_marked_file_is_not_checked_again(void **state)
{
    struct store_bench *b = *state;
    fill_segment(b);
    disk_flip(b->files.disk, disk_name(b->files.disk, BENCH_FOLDER "/seg-", 0), 700);
    struct file_check *check = first_check(b, STORE_FILE_SEGMENT);
    assert_int_equal(run_to_end(check, STEP), FILE_CHECK_DAMAGED);
    store_scrub_mark(b->store, STORE_FILE_SEGMENT, check);
    file_check_destroy(check);
    assert_int_equal(store_damaged_files(b->store), 1);
    assert_null(first_check(b, STORE_FILE_SEGMENT));
}

static void what_is_being_written_is_left_out(void **state)
{
    struct store_bench *b = *state;
    struct run *run = run_begin(b->store, RUN, 3, 0);
    append(b, run, 1500, 0);
    assert_null(first_check(b, STORE_FILE_STREAM));
    write_runs(b);
    append(b, run, 100, 0);
    expect(b, STORE_FILE_STREAM, FILE_CHECK_INTACT, NULL);
    begin(b, 10);
    add(b, "message");
    submit(b, "machine");
    assert_null(first_check(b, STORE_FILE_SEGMENT));
    assert_null(first_check(b, STORE_FILE_MANIFEST));
}

static void a_file_that_is_deleted_during_its_check_is_not_in_use(void **state)
{
    struct store_bench *b = *state;
    struct run *run = fill_run(b);
    begin(b, 10);
    struct location where = add(b, text_of_size(1500));
    finish_well(b, "machine");
    struct file_check *checks[] = {[STORE_FILE_SEGMENT] = first_check(b, STORE_FILE_SEGMENT),
                                   [STORE_FILE_STREAM] = first_check(b, STORE_FILE_STREAM)};
    for (enum store_file_kind kind = STORE_FILE_SEGMENT; kind < STORE_FILE_KINDS; kind++) {
        assert_int_equal(file_check_step(checks[kind], STEP), FILE_CHECK_MORE);
        assert_true(store_scrub_is_in_use(b->store, kind, checks[kind]));
    }
    store_release(b->store, where);
    run_drop(run);
    begin(b, 11);
    finish_well(b, "machine");
    run_jobs(b);
    for (enum store_file_kind kind = STORE_FILE_SEGMENT; kind < STORE_FILE_KINDS; kind++) {
        assert_int_equal(run_to_end(checks[kind], STEP), FILE_CHECK_DAMAGED);
        assert_false(store_scrub_is_in_use(b->store, kind, checks[kind]));
        file_check_destroy(checks[kind]);
    }
}

static void a_manifest_may_be_replaced_during_its_check(void **state)
{
    struct store_bench *b = *state;
    fill_segment(b);
    struct file_check *check = first_check(b, STORE_FILE_MANIFEST);
    assert_int_equal(file_check_step(check, STEP), FILE_CHECK_MORE);
    begin(b, 11);
    finish_well(b, text_of_size(1500));
    assert_int_equal(run_to_end(check, STEP), FILE_CHECK_INTACT);
    assert_false(store_scrub_is_in_use(b->store, STORE_FILE_MANIFEST, check));
    file_check_destroy(check);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(all_damage_in_a_segment_is_found),
        TEST(all_damage_in_a_manifest_is_found),
        TEST(all_damage_in_a_stream_is_found),
        TEST(all_damage_in_a_stream_index_is_found),
        TEST(a_marked_file_is_not_checked_again),
        TEST(what_is_being_written_is_left_out),
        TEST(a_file_that_is_deleted_during_its_check_is_not_in_use),
        TEST(a_manifest_may_be_replaced_during_its_check),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
