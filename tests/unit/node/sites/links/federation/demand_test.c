#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/sites/links/federation/demand.h"

/* Takes one whole batch for a consumer with a prefetch of 1 that needs `job_us` for each message. Returns its size. */
static uint16_t work_off_batch(struct demand *d, uint64_t *now_ms, uint64_t job_us)
{
    assert_true(demand_exists(d));
    uint16_t window = demand_begin_batch(d, 1000, *now_ms);
    for (uint16_t i = 0; i < window; i++) demand_forwarded(d);
    assert_false(demand_exists(d));
    demand_turn(d, true, *now_ms);
    *now_ms += window * job_us / 1000;
    demand_reported(d, (struct demand_report){.capacity = 1, .enqueued = d->report.enqueued + window});
    return window;
}

static void batches_follow_the_speed_of_the_consumers(void **state)
{
    (void)state;
    struct demand d = {0};
    uint64_t now_ms = 1;
    uint16_t window = 0;
    assert_false(demand_exists(&d));
    demand_reported(&d, (struct demand_report){.capacity = 1, .enqueued = UINT32_MAX - 3});
    for (int i = 0; i < 20; i++) assert_int_equal(work_off_batch(&d, &now_ms, 100000), 1);
    for (int i = 0; i < 12; i++) window = work_off_batch(&d, &now_ms, 10);
    assert_int_equal(window, 1000);
    work_off_batch(&d, &now_ms, 100000);
    assert_int_equal(work_off_batch(&d, &now_ms, 100000), 2);
}

static void an_empty_upstream_does_not_grow_the_batch(void **state)
{
    (void)state;
    struct demand d = {0};
    demand_reported(&d, (struct demand_report){.capacity = 3});
    for (uint64_t now_ms = 1; now_ms < 20; now_ms++) assert_int_equal(demand_begin_batch(&d, 0, now_ms), 3);
}

static void a_message_that_was_not_enqueued_does_not_stop_the_link(void **state)
{
    (void)state;
    struct demand d = {0};
    demand_reported(&d, (struct demand_report){.capacity = 1});
    demand_forwarded(&d);
    demand_turn(&d, false, 5000);
    assert_false(demand_exists(&d));
    demand_turn(&d, true, 6000);
    assert_false(demand_exists(&d));
    demand_turn(&d, true, demand_deadline_ms(&d));
    assert_true(demand_exists(&d));
    assert_int_equal(demand_deadline_ms(&d), UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(batches_follow_the_speed_of_the_consumers),
        cmocka_unit_test(an_empty_upstream_does_not_grow_the_batch),
        cmocka_unit_test(a_message_that_was_not_enqueued_does_not_stop_the_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
