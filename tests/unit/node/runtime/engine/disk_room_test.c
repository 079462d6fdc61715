/* Sums of the room on disks, also of clusters whose disks are unequal. */
#include "node/runtime/engine/disk_room.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

enum { NODES_MAX = 7, WRITTEN_TWICE = 2 /* into the log and into a segment */ };

/* As the configuration's defaults have it. */
static struct disk_room usual(uint64_t free_bytes, uint64_t unsaved_bytes)
{
    return (struct disk_room){.free_bytes = free_bytes,
                              .unsaved_bytes = unsaved_bytes,
                              .limit = 100 * MIB,
                              .log_file_size = 64 * MIB,
                              .checkpoint_log_bytes = 32 * MIB,
                              .shard_count = 1};
}

static void publishers_wait_while_there_is_room_for_every_checkpoint(void **state)
{
    (void)state;
    for (uint64_t unsaved = 0; unsaved <= GIB; unsaved += 16 * MIB) {
        struct disk_room r = usual(unsaved + 100 * MIB + 1, unsaved);
        assert_false(disk_room_judge(&r).low);
        r.free_bytes--;
        assert_true(disk_room_judge(&r).low);
        assert_true(r.free_bytes >= unsaved + r.limit);
    }
}

static void an_alarm_ends_with_some_room_to_spare(void **state)
{
    (void)state;
    struct disk_room r = usual(132 * MIB, 0);
    r.was_low = true;
    assert_true(disk_room_judge(&r).low);
    r.free_bytes++;
    assert_false(disk_room_judge(&r).low);
    r = usual(15 * MIB, 0);
    r.limit = 10 * MIB;
    r.was_low = true;
    assert_true(disk_room_judge(&r).low); /* half of a small limit */
    r.free_bytes++;
    assert_false(disk_room_judge(&r).low);
}

static void an_alarm_ends_after_ten_seconds_above_the_limit(void **state)
{
    (void)state;
    struct disk_room r = usual(100 * MIB, 0);
    for (r.now_ms = 50000; r.now_ms <= 90000; r.now_ms += 1000) {
        r.free_bytes = 100 * MIB + (r.now_ms != 50000 && r.now_ms != 55000);
        struct disk_room_answer answer = disk_room_judge(&r);
        assert_int_equal(answer.low, r.now_ms < 65000);
        r.was_low = answer.low;
        r.baseline = answer.baseline;
    }
}

static void who_wants_no_alarm_has_none(void **state)
{
    (void)state;
    struct disk_room r = usual(0, GIB);
    r.limit = 0;
    struct disk_room_answer a = disk_room_judge(&r);
    assert_false(a.low || a.near);
    assert_int_equal(a.unanswered_bytes, 0);
    assert_int_equal(a.look_ms, DISK_ROOM_LOOK_MS);
}

/* A disk that takes a gigabyte in a second does not pass its limit unseen. */
static void it_is_looked_at_more_often_the_less_room_there_is(void **state)
{
    (void)state;
    struct disk_room r = usual(10 * GIB, 0);
    uint64_t at_ms = 0;
    while (!disk_room_judge(&r).low) {
        struct disk_room_answer a = disk_room_judge(&r);
        assert_in_range(a.look_ms, DISK_ROOM_LOOK_MS_MIN, DISK_ROOM_LOOK_MS);
        at_ms += a.look_ms;
        r.free_bytes -= a.look_ms * MIB;
    }
    assert_true(r.free_bytes + DISK_ROOM_LOOK_MS_MIN * MIB >= r.limit);
    assert_true(at_ms >= 9000);
}

/* Every node keeps to the least bound of all. Whatever is under way when the shortest disk reaches its limit comes there,
 * twice, through as many nodes as a cluster has. */
static void what_is_under_way_fits_on_the_shortest_disk(void **state)
{
    (void)state;
    static const uint64_t disks[] = {600 * MIB, 20 * GIB, 1024 * GIB};
    for (uint64_t unsaved = 0; unsaved <= 400 * MIB; unsaved += 50 * MIB) {
        uint64_t least = UINT64_MAX;
        struct disk_room shortest = usual(unsaved + 100 * MIB, unsaved);
        for (size_t i = 0; i < sizeof disks / sizeof disks[0]; i++) {
            struct disk_room r = i ? usual(disks[i] - unsaved, unsaved) : shortest;
            uint64_t told = UINT64_C(1) << disk_room_exponent(disk_room_judge(&r).unanswered_bytes);
            if (told < least) least = told;
            if (i) assert_true(NODES_MAX * WRITTEN_TWICE * told > shortest.limit); /* alone, it would be too much */
        }
        assert_true(unsaved + NODES_MAX * WRITTEN_TWICE * least <= shortest.free_bytes);
    }
}

static void the_reserve_is_not_given_to_another_program(void **state)
{
    (void)state;
    struct disk_room r = usual(GIB, MIB);
    uint64_t held = disk_room_reserve(&r, 0);
    r.free_bytes = 0;
    assert_int_equal(disk_room_reserve(&r, held), held);
    r.transfer_waits = true;
    assert_int_equal(disk_room_reserve(&r, held), held / 4);
}

static void a_backlog_is_told_from_other_causes(void **state)
{
    (void)state;
    struct disk_room roomy = {.free_bytes = 300 * MIB, .stored_bytes = 700 * MIB, .limit = 100 * MIB};
    roomy.baseline = disk_room_judge(&roomy).baseline;
    struct disk_room r = roomy;
    for (; !disk_room_judge(&r).low; r.free_bytes -= MIB, r.stored_bytes += MIB) r.baseline = disk_room_judge(&r).baseline;
    assert_true(disk_room_judge(&r).is_backlog);
    r.stored_bytes -= 100 * MIB; /* Another program takes what consumers free. */
    assert_false(disk_room_judge(&r).is_backlog);

    for (r = roomy; !disk_room_judge(&r).low; r.free_bytes -= MIB) r.baseline = disk_room_judge(&r).baseline;
    r.free_bytes -= 25 * MIB; /* The node follows as far as its grants reach. */
    r.stored_bytes += 25 * MIB;
    assert_false(disk_room_judge(&r).is_backlog);
    r.baseline = (struct disk_baseline){0}; /* a restart */
    assert_false(disk_room_judge(&r).is_backlog);

    r = roomy;
    r.limit = 400 * MIB;
    r.stored_bytes += MIB;
    assert_true(disk_room_judge(&r).low);
    assert_false(disk_room_judge(&r).is_backlog);
}

static void a_replica_catches_up_only_as_far_as_grants_reach(void **state)
{
    (void)state;
    struct disk_room r = {.free_bytes = 100 * MIB, .unsaved_bytes = 10 * MIB, .compacting_bytes = 2 * MIB, .limit = 64 * MIB};
    assert_int_equal(disk_room_catch_up_space(&r, false), 40 * MIB);
    r.free_bytes = 50 * MIB;
    assert_int_equal(disk_room_catch_up_space(&r, false), 0);
    r.limit = 0;
    assert_int_equal(disk_room_catch_up_space(&r, false), UINT64_MAX);
}

static void a_needed_replica_leaves_a_quarter_of_the_limit(void **state)
{
    (void)state;
    struct disk_room r = {.free_bytes = 50 * MIB, .unsaved_bytes = 10 * MIB, .reserve_bytes = 20 * MIB, .limit = 64 * MIB};
    assert_int_equal(disk_room_catch_up_space(&r, true), 24 * MIB);
    r.free_bytes = 8 * MIB;
    assert_int_equal(disk_room_catch_up_space(&r, true), 0);
    r.free_bytes = 0; /* Only another program takes so much. */
    assert_int_equal(disk_room_catch_up_space(&r, true), 10 * MIB);
    assert_int_equal(disk_room_catch_up_space(&r, false), 0);
}

static void below_the_limit_only_the_overdraft_is_granted(void **state)
{
    (void)state;
    struct disk_room r = usual(GIB, 0);
    uint64_t ceiling = UINT64_MAX;
    r.limit = GIB / 2;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, GIB - r.limit + DISK_ROOM_OVERDRAFT_MAX);
    r.limit = 2 * GIB;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, DISK_ROOM_OVERDRAFT_MAX);
    r.stored_bytes = DISK_ROOM_OVERDRAFT_MAX;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, 0);
    r.stored_bytes -= MIB;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, MIB);
    r.free_bytes = 0;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, 0);
}

static void store(struct disk_room *r, uint64_t bytes)
{
    r->stored_bytes += bytes;
    r->free_bytes -= bytes;
}

/* Another program may have left any part of the limit. */
static void each_kind_of_message_leaves_space_for_the_next(void **state)
{
    (void)state;
    for (uint64_t limit = 8 * MIB; limit <= 64 * GIB; limit *= 2) {
        for (uint64_t start = limit; start > limit / 8; start /= 2) {
            struct disk_room r = usual(start, 0);
            uint64_t ceiling = UINT64_MAX;
            r.limit = limit;
            for (int i = 0; i < 20; i++) store(&r, disk_room_offer(&r, &ceiling).grantable);
            assert_true(disk_room_offer(&r, &ceiling).spare > 0);
            for (int i = 0; i < 20; i++) store(&r, disk_room_offer(&r, &ceiling).spare);
            assert_true(disk_room_offer(&r, &ceiling).lendable >= r.stored_bytes / 4);
            for (int i = 0; i < 20; i++) store(&r, disk_room_offer(&r, &ceiling).lendable);
            assert_true(r.stored_bytes <= DISK_ROOM_LOANS_MAX);
            assert_true(r.free_bytes >= limit / 8 || r.free_bytes >= DISK_ROOM_KEPT_MAX);
        }
    }
}

static void moves_get_half_of_what_another_program_has_left(void **state)
{
    (void)state;
    struct disk_room r = usual(40 * MIB, 0);
    uint64_t ceiling = UINT64_MAX;
    uint64_t lendable = disk_room_offer(&r, &ceiling).lendable;
    for (int i = 0; i < 20; i++) store(&r, disk_room_offer(&r, &ceiling).overdraft);
    assert_int_equal(disk_room_offer(&r, &ceiling).lendable, lendable / 2);
}

static void an_admitted_message_can_be_forwarded(void **state)
{
    (void)state;
    for (uint64_t free_bytes = 110 * MIB; free_bytes < GIB; free_bytes += 10 * MIB) {
        struct disk_room r = usual(free_bytes, 0);
        uint64_t ceiling = UINT64_MAX;
        r.largest_message = disk_room_offer(&r, &ceiling).grantable / 2;
        store(&r, r.largest_message);
        assert_true(disk_room_judge(&r).near);
        while (!disk_room_judge(&r).low) store(&r, MIB);
        for (int i = 0; i < 20; i++) store(&r, disk_room_offer(&r, &ceiling).grantable);
        assert_true(disk_room_offer(&r, &ceiling).lendable >= 2 * r.largest_message);
    }
}

static void a_running_checkpoint_does_not_widen_the_overdraft(void **state)
{
    (void)state;
    struct disk_room r = usual(GIB, 0);
    uint64_t ceiling = UINT64_MAX;
    r.stored_bytes = GIB;
    disk_room_offer(&r, &ceiling);
    r.free_bytes = r.limit;
    r.unsaved_bytes = r.limit / 2;
    assert_int_equal(disk_room_offer(&r, &ceiling).grantable, 0);
}

/* Usual settings on a disk of some size: what begins a checkpoint fits into it, or the next file of the log. */
static void the_reserve_covers_the_checkpoints_of_every_shard(void **state)
{
    (void)state;
    struct disk_room r = {.free_bytes = 100 * GIB, .limit = GIB, .log_file_size = MIB, .checkpoint_log_bytes = MIB, .shard_count = 1};
    uint64_t bytes = disk_room_reserve(&r, 0);
    r.shard_count = 3;
    assert_int_equal(disk_room_reserve(&r, 0), 3 * bytes);
}

static void the_reserve_grows_with_the_next_checkpoint(void **state)
{
    (void)state;
    struct disk_room r = {.free_bytes = 100 * GIB, .limit = GIB, .log_file_size = MIB, .checkpoint_log_bytes = MIB, .shard_count = 1};
    uint64_t held = disk_room_reserve(&r, 0);
    r.unsaved_bytes = 10 * held;
    assert_true(disk_room_reserve(&r, held) / 2 >= r.unsaved_bytes);
}

static void the_reserve_has_room_for_a_checkpoint_or_a_file_of_the_log(void **state)
{
    (void)state;
    struct disk_room r = usual(GIB, 0);
    uint64_t bytes = disk_room_reserve(&r, 0);
    assert_in_range(bytes, 8 * MIB, 16 * MIB); /* until the node has data */
    r.stored_bytes = MIB;
    bytes = disk_room_reserve(&r, bytes);
    r.stored_bytes = 0;
    assert_int_equal(disk_room_reserve(&r, bytes), bytes);
    assert_true(bytes >= r.checkpoint_log_bytes && bytes >= r.log_file_size);
    r = usual(400 * 1024, 0);
    r.limit = 0;
    assert_int_equal(disk_room_reserve(&r, 0), 0); /* not worth a file */
}

static void bounds_travel_as_exponents(void **state)
{
    (void)state;
    assert_int_equal(disk_room_exponent(0), 0);
    assert_int_equal(disk_room_exponent(DISK_ROOM_UNANSWERED_MIN), 19);
    assert_int_equal(disk_room_exponent(DISK_ROOM_UNANSWERED_MIN * 2 - 1), 19);
    assert_int_equal(disk_room_exponent(UINT64_MAX), 63);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(publishers_wait_while_there_is_room_for_every_checkpoint),
        cmocka_unit_test(an_alarm_ends_with_some_room_to_spare),
        cmocka_unit_test(an_alarm_ends_after_ten_seconds_above_the_limit),
        cmocka_unit_test(moves_get_half_of_what_another_program_has_left),
        cmocka_unit_test(who_wants_no_alarm_has_none),
        cmocka_unit_test(it_is_looked_at_more_often_the_less_room_there_is),
        cmocka_unit_test(what_is_under_way_fits_on_the_shortest_disk),
        cmocka_unit_test(the_reserve_is_not_given_to_another_program),
        cmocka_unit_test(a_backlog_is_told_from_other_causes),
        cmocka_unit_test(a_replica_catches_up_only_as_far_as_grants_reach),
        cmocka_unit_test(a_needed_replica_leaves_a_quarter_of_the_limit),
        cmocka_unit_test(below_the_limit_only_the_overdraft_is_granted),
        cmocka_unit_test(each_kind_of_message_leaves_space_for_the_next),
        cmocka_unit_test(an_admitted_message_can_be_forwarded),
        cmocka_unit_test(a_running_checkpoint_does_not_widen_the_overdraft),
        cmocka_unit_test(the_reserve_covers_the_checkpoints_of_every_shard),
        cmocka_unit_test(the_reserve_grows_with_the_next_checkpoint),
        cmocka_unit_test(the_reserve_has_room_for_a_checkpoint_or_a_file_of_the_log),
        cmocka_unit_test(bounds_travel_as_exponents),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
