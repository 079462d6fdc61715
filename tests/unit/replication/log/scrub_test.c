/* The checks of the write-ahead log find what would stop a restart, and the log can get rid of a damaged file. */
#include "replication/log/scrub.h"
#include "tests/unit/replication/log/log_bench.h"

enum { DATA_START = 4096, ENTRY_BYTES = 1200 /* a multiple of 8, so that records have no padding */ };

/* Returns how many files there are, and sets *damaged to the last damaged one, or to 0. */
static unsigned check_all(struct bench *b, uint64_t *damaged)
{
    struct file_check *check;
    unsigned count = 0;
    *damaged = 0;
    for (uint64_t sequence = 0; (check = log_scrub_next(b->log, &sequence, log_scrub_end(b->log))); sequence++) {
        enum file_check_result result;
        do result = file_check_step(check, FILE_CHECK_STEP_MIN);
        while (result == FILE_CHECK_MORE);
        if (result != FILE_CHECK_INTACT) *damaged = sequence;
        file_check_destroy(check);
        count++;
    }
    return count;
}

static uint64_t damaged_file(struct bench *b)
{
    uint64_t damaged;
    assert_true(check_all(b, &damaged) > 0);
    return damaged;
}

static void every_flipped_bit_of_a_record_is_found(void **state)
{
    struct bench b;
    (void)state;
    bench_start(&b);
    bench_open(&b);
    bench_append_range(&b, 1, 1, 3, 1, ENTRY_BYTES);
    bench_flush(&b);
    const char *path = bench_file(&b, ".wal", 0);
    uint64_t end = log_scrub_bytes(b.log);
    assert_true(end > DATA_START + 3 * ENTRY_BYTES);
    for (uint64_t at = 0; at <= end; at = at == 100 ? DATA_START : at + 1) {
        disk_flip(b.disk, path, at);
        assert_int_equal(damaged_file(&b) != 0, at < end);
        disk_flip(b.disk, path, at);
    }
    bench_end(&b);
}

static void recycled_files_pending_writes_and_crashes_are_no_damage(void **state)
{
    struct bench b;
    uint64_t damaged;
    (void)state;
    bench_start(&b);
    bench_open(&b);
    for (uint64_t round = 0; round < 40; round++) {
        uint64_t next = bench_state(&b, 1).last_index + 1;
        bench_append_range(&b, 1, next, next + round % 7, 1, 1000 + (uint32_t)round * 131);
        log_flush(b.log);
        check_all(&b, &damaged);
        assert_int_equal(damaged, 0);
        if (round % 9 == 8) {
            disk_crash_at(b.disk, round % 2, round);
            bench_run(&b);
            bench_take_disk(&b, disk_take_crashed(b.disk));
            bench_open(&b);
        } else {
            bench_run(&b);
            log_trim(b.log, 1, next, 1, next);
        }
        assert_int_equal(damaged_file(&b), 0);
    }
    bench_end(&b);
}

static void the_newest_file_can_be_left_and_deleted(void **state)
{
    struct bench b;
    (void)state;
    bench_start(&b);
    bench_open(&b);
    log_append_vote(b.log, 0, 4, 2);
    log_append_vote(b.log, 2, 9, 3);
    bench_append_range(&b, 1, 1, 3, 1, ENTRY_BYTES);
    bench_flush(&b);
    disk_flip(b.disk, bench_file(&b, ".wal", 0), DATA_START + 100);
    uint64_t sequence = damaged_file(&b);
    log_leave_file(b.log, sequence);
    bench_flush(&b);
    assert_true(log_holds_file(b.log, sequence));
    assert_true(log_group_holds_file(b.log, 1, sequence));
    assert_false(log_group_holds_file(b.log, 2, sequence));
    log_trim(b.log, 1, 3, 1, 4);
    bench_flush(&b);
    assert_false(log_holds_file(b.log, sequence));
    bench_close(&b);
    bench_open(&b);
    assert_int_equal(damaged_file(&b), 0);
    assert_int_equal(bench_state(&b, 0).voted_for, 2);
    assert_int_equal(bench_state(&b, 2).term, 9);
    assert_int_equal(bench_state(&b, 2).voted_for, 3);
    bench_end(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_flipped_bit_of_a_record_is_found),
        cmocka_unit_test(recycled_files_pending_writes_and_crashes_are_no_damage),
        cmocka_unit_test(the_newest_file_can_be_left_and_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
