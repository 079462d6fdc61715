/* A node records on a full disk that it has served without a member. */
#include "node/runtime/engine/token_file.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "replication/link/tokens_internal.h"
#include "tests/sim/disk.h"

enum { PEER = 1 << 2, ABSENT = 1 << 3 };

/* Returns the tokens of a process that the members in `accepted` have accepted. */
static struct tokens *start(struct disk *disk, uint64_t accepted)
{
    struct tokens *t = tokens_create(slice_str("data"), 1);
    assert_int_equal(token_file_load(t, disk_fs(disk), "", NULL), 0);
    t->accepted = accepted;
    t->awaits_service = true;
    tokens_set_members(t, PEER | ABSENT);
    return t;
}

static int serve(struct disk *disk, uint64_t accepted)
{
    struct tokens *t = start(disk, accepted);
    tokens_note_service(t);
    tokens_request_save(t);
    int code = token_file_save(t, disk_fs(disk), "", NULL);
    tokens_note_service(t);
    assert_false(tokens_await_service(t));
    tokens_destroy(t);
    return code;
}

static void assert_served_unchecked(const struct disk *disk, bool expected)
{
    enum { CRASHES = 8 };
    for (uint64_t seed = 0; seed < CRASHES; seed++) {
        struct disk *crashed = disk_after_crash(disk, seed);
        struct tokens *t = start(crashed, 0);
        assert_int_equal(tokens_have_served_unchecked(t), expected);
        tokens_destroy(t);
        disk_destroy(crashed);
    }
}

static void the_record_needs_no_space(void **state)
{
    (void)state;
    struct disk *disk = disk_create();
    assert_int_equal(serve(disk, PEER | ABSENT), 0);
    assert_served_unchecked(disk, false);
    disk_leave_room(disk, 0);
    assert_int_equal(serve(disk, PEER), ERR_NO_SPACE);
    assert_served_unchecked(disk, true);
    assert_int_equal(serve(disk, PEER | ABSENT), ERR_NO_SPACE);
    assert_served_unchecked(disk, false);
    disk_destroy(disk);
}

static void an_empty_file_is_the_record_in_older_data(void **state)
{
    (void)state;
    struct disk *disk = disk_create();
    assert_int_equal(serve(disk, PEER | ABSENT), 0);
    assert_int_equal(disk_fs(disk)->unlink(disk_fs(disk), "/tokens.served", NULL), 0);
    disk_leave_room(disk, 0);
    assert_int_equal(serve(disk, PEER), ERR_NO_SPACE);
    assert_served_unchecked(disk, true);
    disk_leave_room(disk, UINT64_MAX);
    assert_int_equal(serve(disk, PEER), 0);
    assert_served_unchecked(disk, true);
    assert_int_equal(serve(disk, PEER | ABSENT), 0);
    assert_served_unchecked(disk, false);
    disk_destroy(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_record_needs_no_space),
        cmocka_unit_test(an_empty_file_is_the_record_in_older_data),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
