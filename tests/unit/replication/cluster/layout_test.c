/* Another number of shards: all that the old logs held is in the new ones, wherever a crash comes. */
#include "tests/unit/replication/log/log_bench.h"

#include <stdlib.h>

#include "replication/cluster/layout.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"

enum { GROUPS = 7, SIZE = 300, FILE_SIZE = 8 << 10, FAR = 100000 };

static void at_once(struct executor *e, struct job *j)
{
    (void)e;
    j->run(j);
    j->done(j);
}

static void not_expected(void *arg, const struct err *err)
{
    (void)arg;
    print_error("%s\n", err->text);
    abort();
}

static struct log *open_log(struct disk *d, struct layout layout, uint16_t shard)
{
    static struct executor executor = {at_once};
    char path[LAYOUT_PATH_MAX];
    struct log *log;
    struct err err;
    layout_path(path, "", layout.side, shard, "log");
    struct log_params params = {.fs = disk_fs(d),
                                .executor = &executor,
                                .directory = path,
                                .group_count = GROUPS,
                                .file_size = FILE_SIZE,
                                .cache_size = 1,
                                .failed = not_expected};
    if (log_open(&log, &params, &err)) not_expected(NULL, &err);
    return log;
}

static void append(struct log *log, uint32_t group, uint64_t first, uint64_t last, uint64_t term)
{
    for (uint64_t i = first; i <= last; i++) {
        struct entry *e = bench_entry(group, i, term, SIZE);
        log_append_entry(log, group, e);
        entry_unref(e);
    }
}

/* Each group has been through something else. */
static void live(struct log *log, uint32_t group)
{
    if (group == 3) return; /* it has no replica here, and never had */
    log_append_vote(log, group, 2 + group, group % 3);
    append(log, group, 1, 20, 2);
    if (group == 1) log_trim(log, group, 20, 2, 21); /* nothing is left */
    if (group == 2) log_trim(log, group, 15, 2, 9);  /* some that are in the checkpoint stay for the others */
    if (group == 4) log_append_snapshot(log, group, 50, 3);
    if (group == 4) append(log, group, 51, 60, 3);
    if (group == 5) log_forget_group(log, group); /* its vote stays */
    if (group == 6) append(log, group, 11, 14, 4); /* in the place of others */
}

static struct replica replica_of(uint32_t group)
{
    if (group == 3) return (struct replica){0};
    if (group == 5) return (struct replica){.kind = REPLICA_DROPPED, .floor = {2, 20}};
    return (struct replica){.kind = group % 2 ? REPLICA_FOUNDER : REPLICA_JOINED, .founders = group == 1 ? 14 : 0};
}

static struct disk *create_node(uint16_t shards)
{
    struct disk *d = disk_create();
    struct layout layout = {shards, LAYOUT_A};
    struct err err;
    char path[LAYOUT_PATH_MAX];
    for (uint16_t shard = 0; shard < shards; shard++) {
        struct replica replicas[GROUPS] = {0};
        struct log *log = open_log(d, layout, shard);
        for (uint32_t g = shard; g < GROUPS; g += shards) {
            live(log, g);
            replicas[g] = replica_of(g);
        }
        log_flush(log);
        layout_reached_path(path, "", layout.side, shard);
        assert_int_equal(reached_accept(disk_fs(d), path, log, &err), 0);
        log_close(log);
        layout_path(path, "", layout.side, shard, "replicas");
        assert_int_equal(replicas_write(disk_fs(d), path, replicas, GROUPS, &err), 0);
    }
    return d;
}

static void check_state(const struct log *log, uint32_t group, uint64_t first, uint64_t last, uint64_t snapshot)
{
    struct log_group_state s;
    log_group_state(log, group, &s);
    assert_int_equal(s.term, group == 3 ? 0 : 2 + group);
    assert_int_equal(s.voted_for, group == 3 ? 0 : group % 3);
    assert_int_equal(s.first_index, first);
    assert_int_equal(s.last_index, last);
    assert_int_equal(s.snapshot_index, snapshot);
    assert_int_equal(s.snapshot_term, snapshot == 50 ? 3 : snapshot ? 2 : 0);
}

static void check_entries(struct log *log, uint32_t group)
{
    struct log_group_state s;
    struct bench b = {.log = log};
    log_group_state(log, group, &s);
    for (uint64_t i = s.first_index; i <= s.last_index; i++)
        assert_true(bench_holds(&b, group, i, group == 4 ? 3 : group == 6 && i >= 11 ? 4 : 2, SIZE));
}

/* As a start finds it. Returns how many shards there are. */
static uint16_t check_node(struct disk *d, uint16_t founded)
{
    static const uint64_t states[GROUPS][3] = {{1, 20, 0}, {21, 20, 20}, {9, 20, 15}, {1, 0, 0},
                                               {51, 60, 50}, {1, 0, 0},  {1, 14, 0}};
    static struct executor executor = {at_once};
    struct layout layout = {founded, LAYOUT_A};
    struct err err;
    char path[LAYOUT_PATH_MAX];
    int code = layout_read(disk_fs(d), "", &layout, &err);
    assert_true(!code || code == ERR_NOT_FOUND);
    for (uint16_t shard = 0; shard < layout.shards; shard++) {
        struct log *log = open_log(d, layout, shard);
        struct reached reached;
        struct replica replicas[GROUPS];
        layout_reached_path(path, "", layout.side, shard);
        assert_int_equal(reached_open(&reached, disk_fs(d), &executor, path, log, &err), 0);
        assert_true(reached.began);
        layout_path(path, "", layout.side, shard, "replicas");
        assert_int_equal(replicas_read(disk_fs(d), path, replicas, GROUPS, &err), 0);
        for (uint32_t g = 0; g < GROUPS; g++) {
            struct replica wanted = g % layout.shards == shard ? replica_of(g) : (struct replica){0};
            assert_memory_equal(&replicas[g], &wanted, sizeof wanted);
            if (g % layout.shards != shard) continue;
            check_state(log, g, states[g][0], states[g][1], states[g][2]);
            check_entries(log, g);
        }
        log_close(log);
    }
    return layout.shards;
}

static int change(struct disk *d, uint16_t founded, uint16_t shards, struct err *err)
{
    struct layout layout = {founded, LAYOUT_A};
    struct layout_change c = {disk_fs(d), "", GROUPS, FILE_SIZE};
    layout_read(disk_fs(d), "", &layout, err);
    return layout_change(&c, &layout, shards, err);
}

static void change_well(struct disk *d, uint16_t founded, uint16_t shards)
{
    struct err err;
    if (change(d, founded, shards, &err)) not_expected(NULL, &err);
    assert_int_equal(check_node(d, founded), shards);
}

static void any_number_becomes_any_other(void **state)
{
    (void)state;
    static const uint16_t numbers[] = {1, 2, 3, 5, 7, 16};
    for (size_t from = 0; from < 6; from++) {
        struct disk *d = create_node(numbers[from]);
        check_node(d, numbers[from]);
        for (size_t to = 0; to < 6; to++) change_well(d, numbers[from], numbers[to]);
        change_well(d, numbers[from], numbers[from]);
        disk_destroy(d);
    }
}

static size_t count_files(const struct disk *d, const char *prefix)
{
    size_t count = 0;
    const char *name;
    for (size_t i = 0; (name = disk_name(d, prefix, i)); i++)
        count += strstr(name, ".wal") != NULL || strstr(name, ".free") != NULL;
    return count;
}

static void what_does_not_count_any_more_goes(void **state)
{
    (void)state;
    struct disk *d = create_node(2);
    change_well(d, 2, 3);
    assert_int_equal(count_files(d, "/shard-0/"), 0);
    assert_int_equal(count_files(d, "/shard-1/"), 0);
    assert_true(count_files(d, "/shard-2.b/") > 0);
    assert_int_equal(disk_file_size(d, "/reached-1"), 0);
    change_well(d, 2, 1);
    assert_int_equal(count_files(d, "/shard-2.b/"), 0);
    disk_destroy(d);
}

/* The crash before each change of the disk, from the first to the last: the next start has the old number or the new one,
 * with all that was there, and changes it then. */
static void crash_everywhere(uint16_t from, uint16_t to, bool power)
{
    unsigned old = 0, new = 0;
    struct err err;
    struct disk *original = create_node(from);
    for (uint64_t at = 0; at < FAR; at++) {
        struct disk *d = disk_after_kill(original), *left;
        if (power) disk_crash_at(d, at, at * 7919 + from);
        else disk_kill_at(d, at);
        assert_int_equal(change(d, from, to, &err), 0);
        left = disk_take_crashed(d);
        disk_destroy(d);
        if (!left) break;
        uint16_t found = check_node(left, from);
        assert_true(found == from || found == to);
        old += found == from;
        new += found == to;
        change_well(left, from, to);
        disk_destroy(left);
    }
    disk_destroy(original);
    assert_true(old > 20 && new > 5);
}

static void a_power_cut_at_any_moment_loses_nothing(void **state)
{
    (void)state;
    crash_everywhere(1, 3, true);
    crash_everywhere(3, 1, true);
}

static void a_power_cut_brings_back_no_shard_of_an_earlier_layout(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct disk *d = create_node(3);
        change_well(d, 3, 2);
        change_well(d, 3, 1);
        struct disk *left = disk_after_crash(d, seed);
        change_well(left, 3, 2);
        disk_destroy(left);
        disk_destroy(d);
    }
}

static void a_kill_at_any_moment_loses_nothing(void **state)
{
    (void)state;
    crash_everywhere(1, 2, false);
    crash_everywhere(3, 2, false);
}

static void without_room_all_stays_as_it_was(void **state)
{
    (void)state;
    struct err err;
    unsigned refused = 0;
    for (uint64_t room = 0; room < FAR; room += 1000) {
        struct disk *d = create_node(1);
        disk_leave_room(d, room);
        int code = change(d, 1, 4, &err);
        disk_leave_room(d, UINT64_MAX);
        assert_int_equal(check_node(d, 1), code ? 1 : 4);
        disk_destroy(d);
        if (!code) break;
        assert_int_equal(code, ERR_NO_SPACE);
        refused++;
    }
    assert_true(refused > 10);
}

/* A copy of it would look whole. */
static void a_log_that_has_lost_its_files_is_not_copied(void **state)
{
    (void)state;
    struct err err;
    struct disk *d = create_node(1);
    assert_int_equal(replica_remove_files(disk_fs(d), "/shard-0/log", &err), 0);
    assert_int_equal(change(d, 1, 2, &err), ERR_CORRUPT);
    struct layout layout;
    assert_int_equal(layout_read(disk_fs(d), "", &layout, &err), ERR_NOT_FOUND);
    disk_destroy(d);
}

static void a_damaged_file_is_refused_in_words(void **state)
{
    (void)state;
    struct err err;
    struct layout layout;
    struct disk *d = disk_create();
    static const char *const texts[] = {"", "warren shards 2", "warren shards 0 side a", "warren shards 64 side b",
                                        "warren shards 2 side c"};
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(fs_write_file(disk_fs(d), "/shards", slice_str(texts[i]), &err), 0);
        assert_int_equal(layout_read(disk_fs(d), "", &layout, &err), ERR_CORRUPT);
        assert_non_null(strstr(err.text, "/shards is damaged"));
    }
    disk_destroy(d);
}

static int verify(struct disk *d, uint16_t shards, uint8_t side, bool has_reached)
{
    struct err err;
    return layout_verify(&(struct layout_change){disk_fs(d), "", GROUPS, FILE_SIZE}, &(struct layout){shards, side},
                         has_reached, &err);
}

static void only_the_true_layout_is_believed(void **state)
{
    (void)state;
    struct disk *d = create_node(3);
    for (uint16_t shards = 1; shards <= 8; shards++) {
        assert_int_equal(verify(d, shards, LAYOUT_A, false), shards == 3 ? 0 : ERR_CORRUPT);
        assert_int_equal(verify(d, shards, LAYOUT_B, false), ERR_CORRUPT);
    }
    assert_int_equal(check_node(d, 3), 3);
    disk_destroy(d);
}

static void a_change_from_the_wrong_side_deletes_nothing(void **state)
{
    (void)state;
    struct err err;
    struct disk *d = create_node(2);
    struct layout wrong = {2, LAYOUT_B};
    assert_int_equal(layout_change(&(struct layout_change){disk_fs(d), "", GROUPS, FILE_SIZE}, &wrong, 3, &err),
                     ERR_CORRUPT);
    assert_int_equal(check_node(d, 2), 2);
    disk_destroy(d);
}

/* The change is cut off just after its commit, so both sides are complete; then side b goes on. */
static void a_side_that_is_complete_but_older_is_refused(void **state)
{
    (void)state;
    struct err err;
    struct layout layout = {0};
    struct disk *left = NULL;
    for (uint64_t at = 0; layout.side != LAYOUT_B; at++) {
        struct disk *d = create_node(1);
        disk_kill_at(d, at);
        assert_int_equal(change(d, 1, 2, &err), 0);
        if (left) disk_destroy(left);
        left = disk_take_crashed(d);
        disk_destroy(d);
        layout_read(disk_fs(left), "", &layout, &err);
    }
    assert_int_equal(verify(left, 1, LAYOUT_A, true), 0);
    assert_int_equal(verify(left, 2, LAYOUT_B, true), 0);
    struct log *log = open_log(left, layout, 0);
    append(log, 0, 21, 21, 2);
    log_flush(log);
    log_close(log);
    assert_int_equal(verify(left, 1, LAYOUT_A, true), ERR_CORRUPT);
    assert_int_equal(verify(left, 2, LAYOUT_B, true), 0);
    disk_destroy(left);
}

static void a_shard_that_lost_all_its_files_is_refused(void **state)
{
    (void)state;
    struct disk *d = create_node(2);
    layout_clean(disk_fs(d), "", &(struct layout){2, LAYOUT_B});
    assert_int_equal(verify(d, 2, LAYOUT_A, true), ERR_CORRUPT);
    disk_destroy(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_true_layout_is_believed),
        cmocka_unit_test(a_change_from_the_wrong_side_deletes_nothing),
        cmocka_unit_test(a_side_that_is_complete_but_older_is_refused),
        cmocka_unit_test(a_shard_that_lost_all_its_files_is_refused),
        cmocka_unit_test(any_number_becomes_any_other),
        cmocka_unit_test(what_does_not_count_any_more_goes),
        cmocka_unit_test(a_power_cut_at_any_moment_loses_nothing),
        cmocka_unit_test(a_power_cut_brings_back_no_shard_of_an_earlier_layout),
        cmocka_unit_test(a_kill_at_any_moment_loses_nothing),
        cmocka_unit_test(without_room_all_stays_as_it_was),
        cmocka_unit_test(a_log_that_has_lost_its_files_is_not_copied),
        cmocka_unit_test(a_damaged_file_is_refused_in_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
