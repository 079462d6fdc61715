/* The scrubber keeps to its rate and its schedule, also across restarts, and reports only damage that it reads twice. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/runtime/engine/engine_internal.h"
#include "tests/sim/disk.h"

enum {
    LOG_FILES = 40,
    FILE_BYTES = 64 << 10,
    RATE = 16 << 10,
    STEP_BYTES = 4 << 10,
    PASS_MS = 1000 * (LOG_FILES * FILE_BYTES / RATE),
    HOUR_MS = 3600000,
    INTERVAL_MS = 24 * HOUR_MS,
    TICK_MS = 50,
};
#define REPLICAS "/data/shard-0/replicas"

struct bench {
    struct disk *disk;
    struct executor *jobs, *scrub_jobs;
    struct engine_io io;
    struct engine *engine;
    uint64_t now_ms, interval_ms;
};

static uint64_t now_ms(void *self)
{
    return ((struct bench *)self)->now_ms;
}

static void note(void *self, int level, const char *line)
{
    (void)self, (void)level, (void)line;
}

static void random_bytes(void *self, void *bytes, size_t size)
{
    (void)self;
    memset(bytes, 7, size);
}

static void turn_soon(void *self)
{
    (void)self;
}

static void complete(struct executor *jobs)
{
    while (jobs_pending(jobs)) jobs_step(jobs);
}

/* A node that has no replica, so that nothing but the scrubber reads its log. */
static void start(struct bench *b)
{
    static const struct placement placement = {.node_count = 1, .nodes = {1}, .group_count = 2, .replicas = 1};
    static const struct session_settings session;
    struct err err;
    b->engine = engine_create(&(struct engine_params){.io = &b->io,
                                                      .fs = disk_fs(b->disk),
                                                      .log_executor = b->jobs,
                                                      .store_executor = b->jobs,
                                                      .read_executor = b->jobs,
                                                      .data_dir = "/data",
                                                      .node = 2,
                                                      .shard_count = 1,
                                                      .placement = &placement,
                                                      .session = &session,
                                                      .election_timeout_ms = 500,
                                                      .heartbeat_ms = 100,
                                                      .log_file_size = FILE_BYTES,
                                                      .scrub = {.executor = b->scrub_jobs,
                                                                .interval_ms = b->interval_ms,
                                                                .rate = RATE,
                                                                .step_bytes = STEP_BYTES,
                                                                .yields = true}});
    if (engine_open(b->engine, &err)) fail_msg("%s", err.text);
}

static void stop(struct bench *b)
{
    complete(b->scrub_jobs);
    complete(b->jobs);
    engine_close(b->engine);
    engine_destroy(b->engine);
}

static struct scrub_status status(struct bench *b)
{
    struct scrub_status s;
    engine_scrub_status(b->engine, &s);
    return s;
}

/* The log's jobs are not completed here, so it keeps the files that nobody needs. */
static void run_for(struct bench *b, uint64_t ms)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms; b->now_ms += TICK_MS) {
        engine_look_at_clock(b->engine);
        scrub_second(b->engine);
        scrub_turn(b->engine);
        complete(b->scrub_jobs);
    }
}

static int set_up(void **state)
{
    static struct bench b;
    b = (struct bench){.disk = disk_create(),
                       .jobs = jobs_create(),
                       .scrub_jobs = jobs_create(),
                       .now_ms = 1000,
                       .interval_ms = INTERVAL_MS};
    b.io = (struct engine_io){.self = &b,
                              .now_ms = now_ms,
                              .clock_ms = now_ms,
                              .random_bytes = random_bytes,
                              .note = note,
                              .turn_soon = turn_soon};
    assert_int_equal(fs_make_folder(disk_fs(b.disk), "/data", NULL), 0);
    start(&b);
    *state = &b;
    return 0;
}

/* The shard has to list the group, or a restart refuses its entries. It deletes them in memory, but not on disk. */
static int set_up_with_log(void **state)
{
    set_up(state);
    struct bench *b = *state;
    b->engine->replicas[1].kind = REPLICA_DROPPED;
    assert_int_equal(replicas_write(disk_fs(b->disk), REPLICAS, b->engine->replicas, 2, NULL), 0);
    struct blob *blob = blob_create(FILE_BYTES * 9 / 10);
    memset(blob->data, 1, blob->size);
    for (uint64_t index = 1; index <= LOG_FILES; index++) {
        struct entry *e = entry_from_blob(ENTRY_COMMAND, index, 1, blob, 0, blob->size);
        log_append_entry(b->engine->log, 1, e);
        entry_unref(e);
    }
    blob_unref(blob);
    log_flush(b->engine->log);
    complete(b->jobs);
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    stop(b);
    jobs_destroy(b->jobs);
    jobs_destroy(b->scrub_jobs);
    disk_destroy(b->disk);
    return 0;
}

/* Only the scrubber's writes survive, as after a kill. */
static void restart(struct bench *b)
{
    struct disk *after = disk_after_kill(b->disk);
    stop(b);
    disk_destroy(b->disk);
    b->disk = after;
    start(b);
}

static void a_pass_keeps_to_the_rate(void **state)
{
    struct bench *b = *state;
    engine_scrub_start(b->engine);
    run_for(b, PASS_MS / 2);
    assert_in_range(status(b).read_bytes, RATE * (PASS_MS / 2000) * 3 / 4, RATE * (PASS_MS / 2000) + STEP_BYTES);
    assert_true(status(b).request_is_open);
    run_for(b, PASS_MS);
    assert_false(status(b).request_is_open);
    assert_true(status(b).pass_bytes > LOG_FILES * FILE_BYTES * 9 / 10);
}

/* Returns the percentage of the time during which a job is with a disk that takes `job_ms` for each. */
static uint64_t percent_of_a_slow_disk(struct bench *b, uint64_t job_ms)
{
    enum { MEASURED_MS = 30000 };
    uint64_t busy_ms = 0;
    for (uint64_t end_ms = b->now_ms + MEASURED_MS; b->now_ms < end_ms; b->now_ms++) {
        engine_look_at_clock(b->engine);
        scrub_second(b->engine);
        scrub_turn(b->engine);
        if (!jobs_pending(b->scrub_jobs)) continue;
        b->now_ms += job_ms;
        busy_ms += job_ms;
        complete(b->scrub_jobs);
    }
    assert_true(status(b).running);
    return busy_ms * 100 / MEASURED_MS;
}

static void a_pass_yields_a_slow_disk_until_it_is_late(void **state)
{
    struct bench *b = *state;
    b->now_ms += HOUR_MS;
    assert_in_range(percent_of_a_slow_disk(b, 18), 1, 2);
    b->now_ms += INTERVAL_MS / 2;
    assert_in_range(percent_of_a_slow_disk(b, 100), 23, 26);
}

static void a_node_that_restarts_often_completes_its_pass(void **state)
{
    struct bench *b = *state;
    run_for(b, 20000);
    b->now_ms += HOUR_MS;
    unsigned restarts = 0;
    for (; !status(b).completed_ms; restarts++) {
        assert_true(restarts < 12);
        restart(b);
        run_for(b, PASS_MS / 4);
    }
    assert_true(restarts >= 4);
    assert_int_equal(status(b).found_files, 0);
}

static void the_schedule_survives_a_restart(void **state)
{
    struct bench *b = *state;
    run_for(b, HOUR_MS - 60000);
    assert_int_equal(status(b).passes, 0);
    run_for(b, 120000);
    uint64_t completed_ms = status(b).completed_ms;
    assert_int_equal(status(b).passes, 1);
    b->now_ms += INTERVAL_MS - HOUR_MS;
    restart(b);
    run_for(b, HOUR_MS - 120000);
    assert_int_equal(status(b).completed_ms, completed_ms);
    run_for(b, 120000);
    assert_int_equal(status(b).passes, 1);
}

static void without_an_interval_only_requests_start_a_pass(void **state)
{
    struct bench *b = *state;
    b->interval_ms = 0;
    restart(b);
    b->now_ms += (uint64_t)INTERVAL_MS * 100;
    run_for(b, 60000);
    assert_int_equal(status(b).passes, 0);
    engine_scrub_start(b->engine);
    run_for(b, 1000);
    assert_int_equal(status(b).passes, 1);
}

static void one_bad_read_is_not_reported(void **state)
{
    struct bench *b = *state;
    engine_scrub_start(b->engine);
    disk_flip(b->disk, REPLICAS, 20);
    while (!status(b).read_bytes) run_for(b, TICK_MS);
    disk_flip(b->disk, REPLICAS, 20);
    run_for(b, 2 * PASS_MS);
    assert_int_equal(status(b).passes, 1);
    assert_int_equal(status(b).found_files, 0);
}

static void a_damaged_metadata_file_is_written_again(void **state)
{
    struct bench *b = *state;
    disk_flip(b->disk, REPLICAS, 20);
    engine_scrub_start(b->engine);
    run_for(b, 1000);
    assert_int_equal(status(b).request_found_files, 1);
    assert_int_equal(status(b).damaged_files, 1);
    complete(b->jobs); /* The disk responds. */
    run_for(b, TICK_MS);
    assert_int_equal(status(b).damaged_files, 0);
    assert_int_equal(status(b).replaced_files, 1);
    restart(b);
    assert_int_equal(b->engine->replicas[1].kind, REPLICA_DROPPED);
}

static void a_restart_with_known_damage_starts_a_pass(void **state)
{
    struct bench *b = *state;
    disk_flip(b->disk, REPLICAS, 20);
    engine_scrub_start(b->engine);
    run_for(b, 2 * PASS_MS);
    assert_false(status(b).running);
    disk_flip(b->disk, REPLICAS, 20);
    restart(b);
    run_for(b, 1000);
    assert_true(status(b).running);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_pass_keeps_to_the_rate, set_up_with_log, tear_down),
        cmocka_unit_test_setup_teardown(a_pass_yields_a_slow_disk_until_it_is_late, set_up_with_log, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_restarts_often_completes_its_pass, set_up_with_log, tear_down),
        cmocka_unit_test_setup_teardown(the_schedule_survives_a_restart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(without_an_interval_only_requests_start_a_pass, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_bad_read_is_not_reported, set_up_with_log, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_metadata_file_is_written_again, set_up_with_log, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_with_known_damage_starts_a_pass, set_up_with_log, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
