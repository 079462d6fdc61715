/* Replicas that are given up: when their files go, and that a full disk is not in the way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/runtime/engine/engine_internal.h"
#include "tests/sim/disk.h"

enum { GROUP = 1 };
#define FOLDER "/data/groups/1"

struct bench {
    struct disk *disk;
    struct executor *jobs;
    struct engine *engine;
};

static uint64_t now_ms(void *self)
{
    (void)self;
    return 1;
}

static void random_bytes(void *self, void *bytes, size_t size)
{
    (void)self;
    memset(bytes, 7, size);
}

static void note(void *self, int level, const char *line)
{
    (void)self;
    if (level == LOG_ERROR) fail_msg("%s", line);
}

static void turn_soon(void *self)
{
    (void)self;
}

static void settle(struct bench *b)
{
    if (b->engine) log_flush(b->engine->log);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
}

/* A node that has joined, and so founds nothing. */
static void start(struct bench *b)
{
    static const struct engine_io io = {.now_ms = now_ms, .random_bytes = random_bytes, .note = note, .turn_soon = turn_soon};
    static const struct placement placement = {.node_count = 1, .nodes = {1}, .group_count = 2, .replicas = 1};
    static const struct session_settings session;
    struct err err;
    b->engine = engine_create(&(struct engine_params){.io = &io,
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
                                                      .log_file_size = 64 << 10});
    if (engine_open(b->engine, &err)) fail_msg("%s", err.text);
}

static void stop(struct bench *b)
{
    settle(b);
    engine_close(b->engine);
    engine_destroy(b->engine);
    b->engine = NULL;
}

static void on_checkpoint(void *arg, const struct err *err)
{
    (void)arg;
    assert_null(err);
}

/* The replica gets a manifest of entry 5, and a segment. */
static void fill(struct bench *b)
{
    replica_open(b->engine, GROUP);
    struct store *store = engine_store(b->engine, GROUP);
    struct checkpoint *c = store_checkpoint_begin(store, 5, 1, 1, slice_str("members"));
    struct blob *message = blob_copy("message", 7);
    checkpoint_add(c, (struct part){message, 0, message->size});
    blob_unref(message);
    store_checkpoint_run(store, c, on_checkpoint, NULL);
    settle(b);
}

static void drop(struct bench *b)
{
    replica_dropped(b->engine, GROUP, (struct group_floor){.term = 1, .index = 9});
    replicas_turn(b->engine);
}

static bool has_files(const struct bench *b)
{
    return disk_name(b->disk, FOLDER "/", 0) != NULL;
}

static int set_up(void **state)
{
    struct bench *b = mem_alloc(sizeof *b);
    *b = (struct bench){.disk = disk_create(), .jobs = jobs_create()};
    assert_int_equal(fs_make_folder(disk_fs(b->disk), "/data", NULL), 0);
    start(b);
    fill(b);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    stop(b);
    jobs_destroy(b->jobs);
    disk_destroy(b->disk);
    mem_free(b);
    return 0;
}

static void files_go_outside_the_turn_and_before_the_replica_is_back(void **state)
{
    struct bench *b = *state;
    drop(b);
    assert_true(has_files(b));
    assert_false(engine_idle(b->engine));
    replica_open(b->engine, GROUP);
    assert_null(engine_group(b->engine, GROUP));
    settle(b);
    assert_false(has_files(b));
    replica_open(b->engine, GROUP);
    assert_non_null(engine_group(b->engine, GROUP));
}

static void no_power_cut_brings_them_into_the_new_replica(void **state)
{
    struct bench *b = *state;
    drop(b);
    settle(b);
    replica_open(b->engine, GROUP);
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct bench after = {.disk = disk_after_crash(b->disk, seed)};
        assert_false(has_files(&after));
        disk_destroy(after.disk);
    }
}

static void a_node_that_stops_leaves_them_to_its_next_start(void **state)
{
    struct bench *b = *state;
    drop(b);
    engine_stop(b->engine);
    stop(b);
    assert_true(has_files(b));
    start(b);
    assert_false(has_files(b));
}

static void a_replica_below_its_floor_is_given_up_on_a_full_disk(void **state)
{
    struct bench *b = *state;
    drop(b);
    settle(b);
    fill(b);
    stop(b);
    disk_leave_room(b->disk, 0);
    start(b);
    assert_null(engine_group(b->engine, GROUP));
    assert_false(has_files(b));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(files_go_outside_the_turn_and_before_the_replica_is_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_power_cut_brings_them_into_the_new_replica, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_stops_leaves_them_to_its_next_start, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_replica_below_its_floor_is_given_up_on_a_full_disk, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
