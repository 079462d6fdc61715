/* An engine notices a disk that hangs, reports it, and does not block on it to create a replica. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/runtime/engine/engine_internal.h"
#include "replication/group/message.h"
#include "tests/sim/disk.h"

enum { GROUP = 1, LEADER = 1, STALL_TIMEOUT_MS = 1000, TICK_MS = 50 };

struct bench {
    struct disk *disk;
    struct executor *jobs;
    struct engine_io io;
    struct engine *engine;
    uint64_t now_ms;
    char line[256]; /* the last one of the log that is about the disk */
};

static uint64_t now_ms(void *self)
{
    return ((struct bench *)self)->now_ms;
}

static void random_bytes(void *self, void *bytes, size_t size)
{
    (void)self;
    memset(bytes, 7, size);
}

static void note(void *self, int level, const char *line)
{
    struct bench *b = self;
    (void)level;
    if (!strncmp(line, "disk ", 5)) snprintf(b->line, sizeof b->line, "%s", line);
}

static bool connected(void *self, uint8_t node)
{
    (void)self, (void)node;
    return false;
}

static void complete_jobs(struct bench *b)
{
    log_flush(b->engine->log);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
}

/* Time passes, and no job completes. */
static void wait_ms(struct bench *b, uint64_t ms)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms;) {
        b->now_ms += TICK_MS;
        engine_look_at_clock(b->engine);
        stall_turn(b->engine);
    }
}

/* A leader that counts on a replica on this node. */
static void receive_heartbeat(struct bench *b)
{
    struct buf frame = {0};
    buf_put_le32(&frame, GROUP);
    buf_put_u8(&frame, GROUP_MESSAGE_RAFT);
    message_encode(&(struct core_message){.type = CORE_APPEND_ENTRIES, .term = 2}, &frame);
    struct blob *blob = blob_copy(frame.data, frame.size);
    engine_frame(b->engine, LEADER, ENGINE_FRAME_GROUP, blob, 0, blob->size);
    blob_unref(blob);
    buf_close(&frame);
}

/* A node that has joined, and so has no replica yet. */
static int set_up(void **state)
{
    static const struct placement placement = {.node_count = 1, .nodes = {LEADER}, .group_count = 2, .replicas = 1};
    static const struct session_settings session;
    static struct bench b;
    struct err err;
    b = (struct bench){.disk = disk_create(), .jobs = jobs_create(), .now_ms = 1000};
    b.io = (struct engine_io){
        .self = &b, .now_ms = now_ms, .random_bytes = random_bytes, .note = note, .connected = connected};
    assert_int_equal(fs_make_folder(disk_fs(b.disk), "/data", NULL), 0);
    b.engine = engine_create(&(struct engine_params){.io = &b.io,
                                                     .fs = disk_fs(b.disk),
                                                     .log_executor = b.jobs,
                                                     .store_executor = b.jobs,
                                                     .read_executor = b.jobs,
                                                     .data_dir = "/data",
                                                     .node = 2,
                                                     .shard_count = 1,
                                                     .placement = &placement,
                                                     .session = &session,
                                                     .election_timeout_ms = STALL_TIMEOUT_MS / 2,
                                                     .heartbeat_ms = 100,
                                                     .log_file_size = 64 << 10});
    if (engine_open(b.engine, &err)) fail_msg("%s", err.text);
    complete_jobs(&b);
    *state = &b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    complete_jobs(b);
    engine_close(b->engine);
    engine_destroy(b->engine);
    jobs_destroy(b->jobs);
    disk_destroy(b->disk);
    return 0;
}

static void a_replica_is_created_only_just_after_the_disk_has_responded(void **state)
{
    struct bench *b = *state;
    receive_heartbeat(b);
    wait_ms(b, 100);
    receive_heartbeat(b);
    assert_null(engine_group(b->engine, GROUP));
    complete_jobs(b);
    wait_ms(b, 100);
    receive_heartbeat(b);
    assert_non_null(engine_group(b->engine, GROUP));
}

static void a_stall_is_logged_and_counted_and_then_fails_the_health_check(void **state)
{
    struct bench *b = *state;
    assert_false(stall_disk_responds(b->engine));
    wait_ms(b, STALL_TIMEOUT_MS);
    assert_int_equal(engine_disk_stalls_any(b->engine), 0);
    wait_ms(b, TICK_MS);
    assert_int_equal(engine_disk_stalls_any(b->engine), 1);
    assert_non_null(strstr(b->line, "disk stalled"));
    assert_false(engine_disk_hangs_any(b->engine));
    wait_ms(b, 2L * STALL_TIMEOUT_MS);
    assert_true(engine_disk_hangs_any(b->engine));

    complete_jobs(b);
    wait_ms(b, 9000);
    assert_false(engine_disk_hangs_any(b->engine));
    assert_non_null(strstr(b->line, "disk stalled"));
    wait_ms(b, 2000);
    assert_non_null(strstr(b->line, "disk recovered"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_replica_is_created_only_just_after_the_disk_has_responded, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_stall_is_logged_and_counted_and_then_fails_the_health_check, set_up,
                                        tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
