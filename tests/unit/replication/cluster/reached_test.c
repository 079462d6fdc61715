/* A log that ends before it once ended is noticed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/cluster/reached.h"
#include "tests/sim/disk.h"

static const char path[] = "/reached-0";

struct bench {
    struct disk *disk;
    struct executor *jobs;
    struct log *log;
    struct reached reached;
    uint64_t now_ms;
};

static void on_failed(void *arg, const struct err *err)
{
    (void)arg;
    fail_msg("%s", err->text);
}

static int open_bench(struct bench *b, struct err *err)
{
    struct log_params params = {.fs = disk_fs(b->disk),
                                .executor = b->jobs,
                                .directory = "/shard-0/log",
                                .group_count = 1,
                                .file_size = 4096,
                                .failed = on_failed};
    assert_int_equal(log_open(&b->log, &params, err), 0);
    int code = reached_open(&b->reached, disk_fs(b->disk), b->jobs, path, b->log, err);
    if (code) log_close(b->log);
    return code;
}

static void work(struct bench *b)
{
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
}

static void vote(struct bench *b, unsigned times)
{
    while (times--) {
        log_append_vote(b->log, 0, times + 1, 1);
        log_flush(b->log);
        work(b);
    }
}

static void close_bench(struct bench *b)
{
    work(b);
    assert_true(reached_idle(&b->reached));
    reached_close(&b->reached);
    log_close(b->log);
}

static int set_up(void **state)
{
    struct bench *b = mem_zalloc(sizeof *b);
    struct err err;
    b->disk = disk_create();
    b->jobs = jobs_create();
    *state = b;
    return open_bench(b, &err);
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    jobs_destroy(b->jobs);
    disk_destroy(b->disk);
    mem_free(b);
    return 0;
}

static void remove_one(void *arg, const char *name)
{
    char *last = arg;
    if (strstr(name, ".wal") && strcmp(name, last) > 0) snprintf(last, 64, "%s", name);
}

/* What people do who read the name of a damaged file. */
static void delete_newest_file(struct bench *b)
{
    char last[64] = "", file[128];
    struct err err;
    assert_int_equal(disk_fs(b->disk)->list(disk_fs(b->disk), "/shard-0/log", remove_one, last, &err), 0);
    snprintf(file, sizeof file, "/shard-0/log/%s", last);
    assert_int_equal(disk_fs(b->disk)->unlink(disk_fs(b->disk), file, &err), 0);
}

static void crash(struct bench *b, bool said)
{
    work(b);
    if (said) reached_turn(&b->reached, b->now_ms += REACHED_AGAIN_MS);
    work(b);
    struct disk *after = disk_after_crash(b->disk, 1);
    log_close(b->log);
    disk_destroy(b->disk);
    b->disk = after;
}

static void a_log_that_lost_its_only_file_is_refused(void **state)
{
    struct bench *b = *state;
    struct err err;
    vote(b, 3);
    close_bench(b);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
    assert_non_null(strstr(err.text, "recovery.md"));   /* it says what to do */
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT); /* and says it again */
}

static void a_log_that_lost_its_newest_file_is_refused(void **state)
{
    struct bench *b = *state;
    struct err err;
    vote(b, 200);
    crash(b, true);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
}

static void on_durable(void *arg)
{
    struct bench *b = arg;
    reached_durable(&b->reached);
    assert_true(b->reached.began || b->reached.written); /* from here on others may hear of it */
}

/* Killed in its first second: no turn has come to write anything. */
static void a_log_that_is_deleted_right_after_its_first_bytes_is_missed(void **state)
{
    struct bench *b = *state;
    struct err err;
    log_on_durable(b->log, on_durable, b);
    vote(b, 1);
    crash(b, false);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
}

static void a_crash_at_the_first_start_is_no_loss(void **state)
{
    struct bench *b = *state;
    struct err err;
    log_append_vote(b->log, 0, 1, 0); /* not written yet */
    reached_turn(&b->reached, b->now_ms += REACHED_AGAIN_MS);
    assert_true(reached_idle(&b->reached)); /* there is nothing to say */
    struct disk *after = disk_after_crash(b->disk, 1);
    log_flush(b->log);
    work(b);
    log_close(b->log);
    disk_destroy(b->disk);
    b->disk = after;
    assert_int_equal(open_bench(b, &err), 0);
    assert_false(b->reached.began);
    vote(b, 1);
    crash(b, true);
    assert_int_equal(open_bench(b, &err), 0);
    assert_true(b->reached.began);
    close_bench(b);
}

static void every_start_goes_on(void **state)
{
    struct bench *b = *state;
    struct err err;
    for (int i = 0; i < 20; i++) {
        vote(b, 30);
        if (i % 3) crash(b, i % 2);
        else close_bench(b);
        assert_int_equal(open_bench(b, &err), 0);
    }
    close_bench(b);
}

static void a_person_may_accept_what_is_left(void **state)
{
    struct bench *b = *state;
    struct err err;
    vote(b, 200);
    close_bench(b);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
    struct log_params params = {.fs = disk_fs(b->disk),
                                .executor = b->jobs,
                                .directory = "/shard-0/log",
                                .group_count = 1,
                                .file_size = 4096,
                                .failed = on_failed};
    assert_int_equal(log_open(&b->log, &params, &err), 0);
    vote(b, 1); /* as forcing a group does */
    assert_int_equal(reached_accept(disk_fs(b->disk), path, b->log, &err), 0);
    log_close(b->log);
    assert_int_equal(open_bench(b, &err), 0);
    close_bench(b);
}

static void a_lost_file_is_missed_though_older_ones_are_there(void **state)
{
    struct bench *b = *state;
    struct err err;
    struct blob *blob = blob_copy("keeps its file", 14);
    struct entry *entry = entry_from_blob(ENTRY_COMMAND, 1, 1, blob, 0, blob->size);
    log_append_entry(b->log, 0, entry);
    entry_unref(entry);
    blob_unref(blob);
    vote(b, 5);
    crash(b, true);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
}

static void a_file_that_is_newer_than_the_position_is_missed(void **state)
{
    struct bench *b = *state;
    struct err err;
    struct blob *blob = blob_copy("keeps its file", 14);
    struct entry *entry = entry_from_blob(ENTRY_COMMAND, 1, 1, blob, 0, blob->size);
    log_append_entry(b->log, 0, entry);
    entry_unref(entry);
    blob_unref(blob);
    vote(b, 1);
    close_bench(b);
    assert_int_equal(open_bench(b, &err), 0);
    vote(b, 1); /* into a new file */
    crash(b, false);
    delete_newest_file(b);
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
}

static void a_damaged_position_is_refused(void **state)
{
    struct bench *b = *state;
    struct err err;
    vote(b, 3);
    close_bench(b);
    assert_true(disk_flip(b->disk, path, strlen("warren log position ")));
    assert_int_equal(open_bench(b, &err), ERR_CORRUPT);
    assert_int_equal(fs_write_file(disk_fs(b->disk), path, slice_str("warren log position 1\n"), &err), 0);
    assert_int_equal(open_bench(b, &err), 0);
    close_bench(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_file_that_is_newer_than_the_position_is_missed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_position_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_log_that_lost_its_only_file_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_log_that_lost_its_newest_file_is_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_log_that_is_deleted_right_after_its_first_bytes_is_missed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_crash_at_the_first_start_is_no_loss, set_up, tear_down),
        cmocka_unit_test_setup_teardown(every_start_goes_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_person_may_accept_what_is_left, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lost_file_is_missed_though_older_ones_are_there, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
