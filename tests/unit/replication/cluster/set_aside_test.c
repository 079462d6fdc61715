/* Data that is set aside arrives whole in its folder, wherever a crash comes, and replaces no earlier folder. */
#include "tests/unit/replication/log/log_bench.h"

#include "replication/cluster/inline_executor.h"
#include "replication/cluster/set_aside.h"

enum { GROUPS = 4, GROUP = 3, TERM = 9, FIRST = 11, LAST = 20 };

static struct log *open_log(struct disk *d, const char *directory)
{
    static struct executor executor;
    struct log *log;
    executor = inline_executor();
    struct log_params params = {.fs = disk_fs(d),
                                .executor = &executor,
                                .directory = directory,
                                .group_count = GROUPS,
                                .file_size = 64 << 10,
                                .cache_size = 1};
    assert_int_equal(log_open(&log, &params, &(struct err){0}), 0);
    return log;
}

static void put(struct disk *d, const char *path, const char *text)
{
    assert_int_equal(fs_write_file(disk_fs(d), path, slice_str(text), &(struct err){0}), 0);
}

static struct disk *create_node(void)
{
    struct disk *d = disk_create();
    assert_int_equal(fs_make_folders(disk_fs(d), "/groups/3", &(struct err){0}), 0);
    put(d, "/groups/3/manifest", "first");
    put(d, "/groups/3/1.seg", "messages");
    struct log *log = open_log(d, "/log");
    log_append_snapshot(log, GROUP, FIRST - 1, 2);
    for (uint64_t index = FIRST; index <= LAST; index++) {
        struct entry *e = bench_entry(GROUP, index, 2, 100);
        log_append_entry(log, GROUP, e);
        entry_unref(e);
    }
    log_flush(log);
    log_close(log);
    return d;
}

static void retire(struct disk *d, const char *expected_folder)
{
    char folder[LAYOUT_PATH_MAX];
    struct set_aside_params params = {.fs = disk_fs(d),
                                      .data_dir = "",
                                      .reason = SET_ASIDE_OVERRULED,
                                      .number = TERM,
                                      .log = open_log(d, "/log"),
                                      .group = GROUP,
                                      .group_count = GROUPS};
    assert_int_equal(set_aside(&params, folder, &(struct err){0}), 0);
    assert_string_equal(folder, expected_folder);
    log_close(params.log);
}

static void check_first_replica(struct disk *d)
{
    struct log_group_state state;
    struct log *log = open_log(d, "/retired/3-9/log");
    log_group_state(log, GROUP, &state);
    log_close(log);
    assert_int_equal(state.first_index, FIRST);
    assert_int_equal(state.last_index, LAST);
    assert_int_equal(disk_file_size(d, "/retired/3-9/manifest"), strlen("first"));
    assert_int_equal(disk_file_size(d, "/retired/3-9/1.seg"), strlen("messages"));
    assert_int_equal(set_aside_read_reason(disk_fs(d), "/retired/3-9"), SET_ASIDE_OVERRULED);
}

static void a_repetition_completes_what_a_kill_has_interrupted(void **state)
{
    (void)state;
    bool was_interrupted = true;
    for (uint64_t change = 0; was_interrupted; change++) {
        struct disk *d = create_node();
        disk_kill_at(d, change);
        retire(d, "/retired/3-9");
        struct disk *left = disk_take_crashed(d);
        was_interrupted = left != NULL;
        retire(left ? left : d, "/retired/3-9");
        check_first_replica(left ? left : d);
        if (left) disk_destroy(left);
        disk_destroy(d);
    }
}

static void a_further_replica_gets_a_folder_of_its_own(void **state)
{
    (void)state;
    struct disk *d = create_node();
    retire(d, "/retired/3-9");
    put(d, "/groups/3/manifest", "the second");
    retire(d, "/retired/3-9.2");
    check_first_replica(d);
    assert_int_equal(disk_file_size(d, "/retired/3-9.2/manifest"), strlen("the second"));
    disk_destroy(d);
}

static void the_data_of_a_node_keeps_its_first_reason(void **state)
{
    (void)state;
    char folder[LAYOUT_PATH_MAX];
    struct disk *d = disk_create();
    struct fs *fs = disk_fs(d);
    assert_int_equal(fs_make_folders(fs, "/data/damaged-4", &(struct err){0}), 0);
    put(d, "/data/identity", "node");
    put(d, "/data/notes", "of the operator");
    struct set_aside_params params = {
        .fs = fs, .data_dir = "/data", .reason = SET_ASIDE_OUTDATED, .number = set_aside_next_number(fs, "/data")};
    assert_int_equal(set_aside(&params, folder, &(struct err){0}), 0);
    params.reason = SET_ASIDE_DAMAGED;
    assert_int_equal(set_aside(&params, folder, &(struct err){0}), 0);
    assert_string_equal(folder, "/data/damaged-5");
    assert_int_equal(set_aside_read_reason(fs, folder), SET_ASIDE_OUTDATED);
    assert_true(fs_exists(fs, "/data/damaged-5/identity"));
    assert_true(fs_exists(fs, "/data/notes"));

    assert_int_equal(set_aside_read_reason(fs, "/data/damaged-4"), SET_ASIDE_UNKNOWN);
    put(d, "/data/damaged-4/reason", "a reason of a later version\n");
    assert_int_equal(set_aside_read_reason(fs, "/data/damaged-4"), SET_ASIDE_UNKNOWN);
    disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repetition_completes_what_a_kill_has_interrupted),
        cmocka_unit_test(a_further_replica_gets_a_folder_of_its_own),
        cmocka_unit_test(the_data_of_a_node_keeps_its_first_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
