/* Only a node that is itself short of disk space shortens its log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "node/runtime/engine/engine_internal.h"
#include "router/members.h"
#include "tests/sim/disk.h"

enum { IDLE_GROUP = 1, BUSY_GROUP = 2, OTHER_NODE = 1, FILE_BYTES = 64 << 10, BUSY_ENTRIES = 20 };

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
    memset(bytes, 1, size);
}

static void note(void *self, int level, const char *line)
{
    (void)self, (void)level, (void)line;
}

static void complete_jobs(struct bench *b)
{
    log_flush(b->engine->log);
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
}

static void append(struct bench *b, uint32_t group, uint64_t index, uint32_t size)
{
    struct blob *chunk = blob_create(size);
    memset(chunk->data, 'x', size);
    struct entry *entry = entry_from_blob(ENTRY_COMMAND, index, 1, chunk, 0, size);
    log_append_entry(b->engine->log, group, entry);
    entry_unref(entry);
    blob_unref(chunk);
    complete_jobs(b);
}

/* Entries are moved only in a cluster that has a feature level. */
static void set_level(struct topology *topology)
{
    struct slice none = {0};
    struct topology_result result;
    struct topology_command tell = member_tell_command(OTHER_NODE, none, none, none, none);
    struct topology_command raise = members_level_command(LEVEL_NOW);
    tell.group = LEVEL_NOW;
    topology_apply(topology, 1, &tell, &result);
    topology_apply(topology, 2, &raise, &result);
    assert_int_equal(topology_level(topology), LEVEL_NOW);
}

/* One old entry keeps several files of the log in use. */
static int set_up(void **state)
{
    static const struct placement placement = {.node_count = 1, .nodes = {OTHER_NODE}, .group_count = 3, .replicas = 1};
    static const struct engine_io io = {.now_ms = now_ms, .random_bytes = random_bytes, .note = note};
    static const struct session_settings session;
    static struct bench b;
    struct err err;
    b = (struct bench){.disk = disk_create(), .jobs = jobs_create()};
    assert_int_equal(fs_make_folder(disk_fs(b.disk), "/data", NULL), 0);
    b.engine = engine_create(&(struct engine_params){.io = &io,
                                                     .fs = disk_fs(b.disk),
                                                     .log_executor = b.jobs,
                                                     .store_executor = b.jobs,
                                                     .read_executor = b.jobs,
                                                     .data_dir = "/data",
                                                     .node = 2,
                                                     .shard_count = 1,
                                                     .placement = &placement,
                                                     .session = &session,
                                                     .log_file_size = FILE_BYTES,
                                                     .log_bytes_max = (uint64_t)BUSY_ENTRIES * FILE_BYTES});
    if (engine_open(b.engine, &err)) fail_msg("%s", err.text);
    set_level(b.engine->topology);
    append(&b, IDLE_GROUP, 1, 1);
    for (uint64_t index = 1; index <= BUSY_ENTRIES; index++) append(&b, BUSY_GROUP, index, FILE_BYTES / 4);
    log_trim(b.engine->log, BUSY_GROUP, BUSY_ENTRIES, 1, BUSY_ENTRIES + 1);
    complete_jobs(&b);
    *state = &b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    engine_close(b->engine);
    engine_destroy(b->engine);
    jobs_destroy(b->jobs);
    disk_destroy(b->disk);
    return 0;
}

static uint64_t reach_after_trimming(struct bench *b, bool is_short)
{
    engine_save_room(b->engine, is_short);
    trimming_second(b->engine);
    complete_jobs(b);
    return log_group_reach(b->engine->log, IDLE_GROUP);
}

static void the_disk_alarm_of_another_node_leaves_the_log_alone(void **state)
{
    struct bench *b = *state;
    b->engine->broker->alarms.low_disks = 1 << OTHER_NODE;
    assert_true(reach_after_trimming(b, false) > (uint64_t)BUSY_ENTRIES * FILE_BYTES / 4);
    assert_true(b->engine->saves_room); /* That node may need a small checkpoint. */
    assert_true(reach_after_trimming(b, true) < FILE_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_disk_alarm_of_another_node_leaves_the_log_alone, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
