/* Replacing a replica's files with staged ones leaves the old set or the new set, wherever a crash interrupts it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/store/staged.h"
#include "tests/sim/disk.h"

static const char *const shared_names[] = {"seg-1", "run-1.data", "run-1.index", "manifest"};
enum { SHARED_NAMES = sizeof shared_names / sizeof *shared_names };

static void put(struct disk *disk, const char *prefix, const char *name, const char *text)
{
    char path[64];
    snprintf(path, sizeof path, "/g/%s%s", prefix, name);
    assert_int_equal(fs_write_file(disk_fs(disk), path, slice_str(text), NULL), 0);
}

static bool has(struct disk *disk, const char *name, const char *text)
{
    char path[64];
    uint8_t *bytes;
    size_t size;
    snprintf(path, sizeof path, "/g/%s", name);
    if (fs_read_file(disk_fs(disk), path, &bytes, &size, NULL)) return false;
    bool is_equal = slice_equal(slice_of(bytes, size), slice_str(text));
    mem_free(bytes);
    return is_equal;
}

static struct disk *create_disk(bool is_complete)
{
    struct disk *disk = disk_create();
    assert_int_equal(fs_make_folder(disk_fs(disk), "/g", NULL), 0);
    put(disk, "", "seg-2", "old");
    put(disk, STAGED_PREFIX, "seg-3", "new");
    for (size_t i = 0; i < SHARED_NAMES; i++) {
        put(disk, "", shared_names[i], "old");
        if (is_complete || i + 1 < SHARED_NAMES) put(disk, STAGED_PREFIX, shared_names[i], "new");
    }
    return disk;
}

/* Returns whether it is the new set. */
static bool check_one_whole_set(struct disk *disk)
{
    bool is_new = has(disk, "manifest", "new");
    for (size_t i = 0; i < SHARED_NAMES; i++) assert_true(has(disk, shared_names[i], is_new ? "new" : "old"));
    assert_true(is_new ? has(disk, "seg-3", "new") : has(disk, "seg-2", "old"));
    assert_null(disk_name(disk, "/g/" STAGED_PREFIX, 0));
    return is_new;
}

/* The recovery is interrupted at every step too. */
static bool check_recovery(struct disk *crashed, uint64_t seed)
{
    for (uint64_t step = 0;; step++) {
        struct disk *disk = disk_after_kill(crashed);
        disk_crash_at(disk, step, seed);
        assert_int_equal(staged_recover(disk_fs(disk), "/g", NULL), 0);
        bool is_new = check_one_whole_set(disk);
        struct disk *again = disk_take_crashed(disk);
        disk_destroy(disk);
        if (!again) return is_new;
        assert_int_equal(staged_recover(disk_fs(again), "/g", NULL), 0);
        check_one_whole_set(again);
        disk_destroy(again);
    }
}

static void a_crash_leaves_one_whole_set(void **state)
{
    unsigned outcomes[2] = {0};
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct disk *crashed = NULL;
        for (uint64_t step = 0; step == 0 || crashed; step++) {
            struct disk *disk = create_disk(true);
            bool replaced;
            if (crashed) disk_destroy(crashed);
            if (seed == 1) disk_kill_at(disk, step);
            else disk_crash_at(disk, step, seed);
            assert_int_equal(staged_adopt(disk_fs(disk), "/g", &replaced, NULL), 0);
            assert_true(replaced);
            assert_true(check_one_whole_set(disk));
            assert_false(has(disk, "seg-2", "old"));
            crashed = disk_take_crashed(disk);
            if (crashed) outcomes[check_recovery(crashed, seed)]++;
            disk_destroy(disk);
        }
    }
    assert_true(outcomes[false] > 0);
    assert_true(outcomes[true] > 0);
}

static void an_incomplete_copy_replaces_nothing(void **state)
{
    struct disk *disk = create_disk(false);
    bool replaced;
    (void)state;
    assert_int_equal(staged_adopt(disk_fs(disk), "/g", &replaced, NULL), 0);
    assert_false(replaced);
    assert_false(check_one_whole_set(disk));
    disk_destroy(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_crash_leaves_one_whole_set),
        cmocka_unit_test(an_incomplete_copy_replaces_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
