/* Downtime counts only after the wall clock has been steady, and only for what is older than the outage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/machine/clock.h"

enum { HOUR_MS = 3600000, OUTAGE_MS = 30000, TICK_MS = 100 };

struct bench {
    struct machine_clock clock;
    uint64_t now_ms;  /* the machine's elapsed time */
    uint64_t true_ms; /* what a correct wall clock shows */
    int64_t error_ms; /* of the leader's wall clock */
    uint64_t added_ms;
};

/* Applies an entry. The clock goes through a manifest each time, as it may on any replica. */
static void entry(struct bench *b, bool after_outage)
{
    struct entry_wall wall = {b->true_ms + (uint64_t)b->error_ms, after_outage};
    uint64_t downtime_ms = machine_clock_take(&b->clock, b->now_ms, wall);
    b->now_ms += downtime_ms;
    b->added_ms += downtime_ms;
    struct buf bytes = {0};
    machine_clock_encode(&b->clock, &bytes);
    struct reader reader = reader_of(buf_slice(&bytes));
    b->clock = (struct machine_clock){0};
    machine_clock_decode(&b->clock, &reader);
    assert_false(reader.failed);
    buf_close(&bytes);
    assert_int_equal(machine_clock_wall_ms(&b->clock, b->now_ms), wall.ms);
}

static void run_for(struct bench *b, uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += TICK_MS) {
        b->now_ms += TICK_MS;
        b->true_ms += TICK_MS;
        entry(b, false);
    }
}

static void restart(struct bench *b, uint64_t outage_ms, int64_t error_ms)
{
    b->true_ms += outage_ms;
    b->error_ms = error_ms;
    entry(b, true);
}

static int set_up(void **state)
{
    static struct bench b;
    b = (struct bench){.now_ms = UINT64_C(1700000000000), .true_ms = UINT64_C(1700000000000)};
    run_for(&b, 1000);
    *state = &b;
    return 0;
}

static void downtime_is_added_once_the_clock_has_been_steady(void **state)
{
    struct bench *b = *state;
    restart(b, OUTAGE_MS, 0);
    assert_int_equal(machine_clock_deadline_ms(&b->clock), b->now_ms + CLOCK_CONFIRM_SHORT_MS);
    run_for(b, CLOCK_CONFIRM_SHORT_MS - TICK_MS);
    assert_int_equal(b->added_ms, 0);
    run_for(b, TICK_MS);
    assert_int_equal(b->now_ms, b->true_ms);
    assert_int_equal(machine_clock_deadline_ms(&b->clock), UINT64_MAX);
}

static void a_clock_that_is_wrong_at_the_start_adds_only_the_real_downtime(void **state)
{
    struct bench *b = *state;
    for (int64_t error_ms = -HOUR_MS; error_ms <= HOUR_MS; error_ms += 2L * HOUR_MS) {
        restart(b, OUTAGE_MS, error_ms);
        run_for(b, CLOCK_CONFIRM_LONG_MS - 1000);
        b->error_ms = 0;
        run_for(b, CLOCK_CONFIRM_SHORT_MS + TICK_MS);
        assert_int_equal(b->now_ms, b->true_ms);
    }
}

static void a_step_without_an_outage_adds_nothing(void **state)
{
    struct bench *b = *state;
    b->error_ms = HOUR_MS;
    run_for(b, 2L * CLOCK_CONFIRM_LONG_MS);
    assert_int_equal(b->added_ms, 0);
    restart(b, OUTAGE_MS, HOUR_MS);
    run_for(b, CLOCK_CONFIRM_SHORT_MS);
    assert_int_equal(b->added_ms, OUTAGE_MS);
}

static void a_clock_that_is_behind_just_before_the_outage_does_not_lengthen_it(void **state)
{
    struct bench *b = *state;
    b->error_ms = -HOUR_MS;
    run_for(b, 3000);
    restart(b, OUTAGE_MS, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    assert_int_equal(b->added_ms, OUTAGE_MS);
}

static void two_outages_in_a_row_both_count(void **state)
{
    struct bench *b = *state;
    restart(b, OUTAGE_MS, 0);
    run_for(b, 1000);
    restart(b, OUTAGE_MS, 0);
    run_for(b, CLOCK_CONFIRM_SHORT_MS);
    assert_int_equal(b->now_ms, b->true_ms);
}

static void timers_that_start_after_the_outage_run_for_their_whole_duration(void **state)
{
    struct bench *b = *state;
    for (uint64_t duration_ms = 1000; duration_ms <= 10000; duration_ms += 1000) {
        restart(b, OUTAGE_MS, 0);
        uint64_t end_ms = machine_clock_start_ms(&b->clock, b->now_ms, duration_ms) + duration_ms;
        run_for(b, duration_ms - TICK_MS);
        assert_true(b->now_ms < end_ms);
        run_for(b, TICK_MS);
        assert_true(b->now_ms >= end_ms);
        run_for(b, CLOCK_CONFIRM_SHORT_MS);
    }
}

static void a_correction_never_ends_a_new_timer_early(void **state)
{
    struct bench *b = *state;
    for (int64_t error_ms = -HOUR_MS; error_ms <= HOUR_MS; error_ms += 2L * HOUR_MS)
        for (uint64_t duration_ms = 15000; duration_ms <= 30000; duration_ms += 15000) {
            restart(b, OUTAGE_MS, error_ms);
            uint64_t end_ms = machine_clock_start_ms(&b->clock, b->now_ms, duration_ms) + duration_ms;
            b->error_ms = 0;
            run_for(b, duration_ms - TICK_MS);
            assert_true(b->now_ms < end_ms);
            run_for(b, CLOCK_CONFIRM_LONG_MS);
        }
}

static void another_site_counts_only_the_time_that_it_has_measured(void **state)
{
    struct bench *b = *state;
    for (int64_t skew_ms = -HOUR_MS; skew_ms <= HOUR_MS; skew_ms += HOUR_MS) {
        b->added_ms = 0;
        b->true_ms += OUTAGE_MS;
        b->error_ms += skew_ms;
        machine_clock_change_site(&b->clock, b->now_ms, skew_ms, b->true_ms + (uint64_t)b->error_ms);
        entry(b, true);
        b->error_ms += HOUR_MS; /* Another node takes over during the wait. */
        run_for(b, 2 * (uint64_t)CLOCK_CONFIRM_LONG_MS);
        assert_int_equal(b->added_ms, OUTAGE_MS);
    }
}

static void another_site_does_not_confirm_a_wrong_downtime(void **state)
{
    struct bench *b = *state;
    restart(b, OUTAGE_MS, HOUR_MS);
    machine_clock_change_site(&b->clock, b->now_ms, -HOUR_MS, b->true_ms);
    restart(b, 0, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    assert_int_equal(b->added_ms, OUTAGE_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(downtime_is_added_once_the_clock_has_been_steady, set_up),
        cmocka_unit_test_setup(a_clock_that_is_wrong_at_the_start_adds_only_the_real_downtime, set_up),
        cmocka_unit_test_setup(a_step_without_an_outage_adds_nothing, set_up),
        cmocka_unit_test_setup(a_clock_that_is_behind_just_before_the_outage_does_not_lengthen_it, set_up),
        cmocka_unit_test_setup(two_outages_in_a_row_both_count, set_up),
        cmocka_unit_test_setup(timers_that_start_after_the_outage_run_for_their_whole_duration, set_up),
        cmocka_unit_test_setup(a_correction_never_ends_a_new_timer_early, set_up),
        cmocka_unit_test_setup(another_site_counts_only_the_time_that_it_has_measured, set_up),
        cmocka_unit_test_setup(another_site_does_not_confirm_a_wrong_downtime, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
