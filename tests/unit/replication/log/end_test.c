/* The end of the log at a start: a lost end is noticed, nothing is deleted before the first flush, and a full disk does not
 * keep the log from going on. */
#include "tests/unit/replication/log/log_bench.h"

#include <string.h>

enum { SIZE = 200, STARTS = 8, CRASH_SEEDS = 8 };

/* Two files, of which the newer holds one flush. The node is killed. */
static const char *write_two_files(struct bench *b)
{
    bench_start(b);
    for (uint64_t index = 1; index <= 2; index++) {
        bench_open(b);
        assert_false(log_lost_its_end(b->log));
        bench_append(b, 0, index, 1, SIZE);
        bench_flush(b);
        bench_kill(b);
    }
    return bench_file(b, ".wal", 1);
}

static void a_deleted_newest_file_is_noticed(void **state)
{
    (void)state;
    struct bench b;
    const char *newest = write_two_files(&b);
    assert_int_equal(disk_fs(b.disk)->unlink(disk_fs(b.disk), newest, NULL), 0);
    bench_open(&b);
    assert_true(log_lost_its_end(b.log));
    bench_end(&b);
}

static void a_newest_file_that_was_cut_short_is_noticed(void **state)
{
    (void)state;
    struct bench b;
    struct file *file;
    const char *newest = write_two_files(&b);
    struct fs *fs = disk_fs(b.disk);
    assert_int_equal(fs->open(fs, newest, 0, &file, NULL), 0);
    assert_int_equal(fs->truncate(file, BENCH_FILE_SIZE / 2, NULL), 0);
    fs->close(file);
    bench_open(&b);
    assert_true(log_lost_its_end(b.log));
    bench_end(&b);
}

static void a_newest_file_with_a_damaged_header_is_noticed_and_kept(void **state)
{
    (void)state;
    struct bench b;
    const char *newest = write_two_files(&b);
    assert_true(disk_flip(b.disk, newest, 50));
    bench_open(&b);
    assert_true(log_lost_its_end(b.log));
    bench_close(&b);
    assert_true(disk_flip(b.disk, newest, 50));
    bench_open(&b);
    assert_false(log_lost_its_end(b.log));
    assert_true(bench_holds(&b, 0, 2, 1, SIZE));
    bench_end(&b);
}

/* Nothing in the newer file speaks of the idle group, whose entries were all in the older one. */
static void a_deleted_oldest_file_is_noticed(void **state)
{
    (void)state;
    struct bench b;
    bench_start(&b);
    bench_open(&b);
    bench_append_range(&b, 1, 1, 5, 1, SIZE);
    log_trim(b.log, 1, 3, 1, 4);
    bench_flush(&b);
    bench_close(&b);
    bench_open(&b);
    bench_append(&b, 0, 1, 1, SIZE);
    bench_flush(&b);
    bench_close(&b);
    assert_int_equal(disk_fs(b.disk)->unlink(disk_fs(b.disk), bench_file(&b, ".wal", 0), NULL), 0);
    assert_int_equal(bench_try_open(&b), ERR_CORRUPT);
    assert_non_null(strstr(b.err.text, "group 1: entries 4 to 5 are missing"));
    bench_end(&b);
}

/* Another program has taken every byte, and the files that were made ahead are used up. */
static void open_on_a_full_disk(struct bench *b)
{
    const char *name;
    while ((name = bench_file(b, ".free", 0)))
        assert_int_equal(disk_fs(b->disk)->unlink(disk_fs(b->disk), name, NULL), 0);
    disk_leave_room(b->disk, 0);
    b->params.reserve = true;
    bench_open(b);
    assert_false(log_lost_its_end(b->log));
}

static void any_number_of_starts_needs_no_space(void **state)
{
    (void)state;
    struct bench b;
    write_two_files(&b);
    for (uint64_t index = 3; index < 3 + STARTS; index++) {
        open_on_a_full_disk(&b);
        for (uint64_t i = 1; i < index; i++) assert_true(bench_holds(&b, 0, i, 1, SIZE));
        uint64_t position = bench_append(&b, 0, index, 1, SIZE);
        bench_flush(&b);
        assert_true(log_durable(b.log) >= position);
        if (index % 2) bench_close(&b);
        else bench_crash(&b, index);
    }
    assert_int_equal(bench_count_files(&b, ".wal"), 2);
    bench_end(&b);
}

/* The second flush of a resumed file is torn in its first entry. A new entry of the same size takes that place, and the sound
 * entries behind it would follow on, wherever a crash comes, if they had not been cleared. */
static void records_behind_a_torn_one_do_not_come_back(void **state)
{
    (void)state;
    enum { BLOCK = 4096, HEADER = 40, ENTRY = BLOCK - 2 * HEADER }; /* with its frame it fills a block */
    bool crashed = true;
    for (uint64_t at = 0; crashed; at++) {
        for (uint64_t seed = 1; seed <= CRASH_SEEDS; seed++) {
            struct bench b;
            bench_start(&b);
            bench_open(&b);
            bench_append(&b, 0, 1, 1, ENTRY);
            bench_flush(&b);
            bench_append(&b, 0, 2, 1, ENTRY);
            bench_append(&b, 0, 3, 1, SIZE);
            bench_flush(&b);
            bench_kill(&b);
            assert_true(disk_flip(b.disk, bench_file(&b, ".wal", 0), 2 * BLOCK + HEADER / 2));
            open_on_a_full_disk(&b);
            assert_int_equal(bench_state(&b, 0).last_index, 1);
            disk_crash_at(b.disk, at, seed);
            bench_append(&b, 0, 2, 2, ENTRY);
            bench_flush(&b);
            struct disk *left = disk_take_crashed(b.disk);
            crashed = left != NULL;
            bench_take_disk(&b, left ? left : disk_after_crash(b.disk, seed));
            bench_open(&b);
            uint64_t last = bench_state(&b, 0).last_index;
            assert_in_range(last, crashed ? 1 : 2, 2);
            assert_true(last == 1 || bench_holds(&b, 0, 2, 2, ENTRY));
            bench_end(&b);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_newest_file_is_noticed),
        cmocka_unit_test(a_newest_file_that_was_cut_short_is_noticed),
        cmocka_unit_test(a_newest_file_with_a_damaged_header_is_noticed_and_kept),
        cmocka_unit_test(a_deleted_oldest_file_is_noticed),
        cmocka_unit_test(any_number_of_starts_needs_no_space),
        cmocka_unit_test(records_behind_a_torn_one_do_not_come_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
