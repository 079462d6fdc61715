#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/leader/forward_loan.h"
#include "node/queue/machine/target_state.h"

/* Returns less space than the last batch has found. */
static uint64_t shrinking(const struct forward_loan *loan)
{
    return loan->lendable - 1;
}

static void a_day_of_rejections_gets_few_messages(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    uint64_t held = 0;
    for (uint64_t now_ms = 0; now_ms < UINT64_C(86400000); now_ms += 1000) {
        uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_IS_FORWARDING, held, 0);
        uint32_t limit = forward_loan_limit(&loan, target, false, true, shrinking(&loan), now_ms);
        if (limit) forward_loan_take(&loan, target, limit, false, shrinking(&loan), now_ms);
        held += limit;
    }
    assert_in_range(held, 20, 25);
}

/* The consumer has rejected messages for a day, and then their dead-letter queue is purged. */
static void a_long_pause_ends_when_the_space_is_back(void **state)
{
    (void)state;
    uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS, 0, 0);
    struct forward_loan loan = {.target = target, .lendable = 1000, .pause_ms = 43200000, .messages = 1};
    assert_int_equal(forward_loan_limit(&loan, target, true, true, 999, 3000), 0);
    assert_int_equal(forward_loan_limit(&loan, target, true, true, 1000, 2999), 0);
    assert_int_equal(forward_loan_limit(&loan, target, true, true, 1000, 3000), 1);
    forward_loan_take(&loan, target, 1, false, 1000, 3000);
    assert_int_equal(forward_loan_limit(&loan, target, true, true, 999, 43200000), 0);
    assert_int_equal(forward_loan_limit(&loan, target, true, true, 999, 43203000), 1);
}

static void repaid_batches_follow_at_once(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    uint64_t target = target_state(TARGET_IS_DRAINED, 500, 0);
    for (uint32_t expected = 1; expected < 100; expected *= 2) {
        assert_int_equal(forward_loan_limit(&loan, target, false, true, shrinking(&loan), 1), expected);
        forward_loan_take(&loan, target, expected, false, shrinking(&loan), 1);
    }
    assert_int_equal(forward_loan_limit(&loan, 0, false, true, shrinking(&loan), 100000), 0);
}

static void a_fan_out_waits_for_an_acknowledgement(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    unsigned flags = TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS | TARGET_IS_FORWARDING;
    assert_int_equal(forward_loan_limit(&loan, target_state(flags, 5, UINT32_MAX), true, true, shrinking(&loan), 1), 1);
    forward_loan_take(&loan, target_state(flags, 5, UINT32_MAX), 1, false, shrinking(&loan), 1);
    assert_int_equal(forward_loan_limit(&loan, target_state(flags, 4, UINT32_MAX), true, true, shrinking(&loan), 100000), 0);
    assert_int_equal(forward_loan_limit(&loan, target_state(flags, 4, UINT32_MAX + UINT64_C(1)), true, true, shrinking(&loan), 2), 2);
}

static void a_fan_out_continues_after_occasional_rejections(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    for (uint64_t acked = 0, now_ms = 0; acked < 20; acked++, now_ms += 3000) {
        uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS, 0, acked);
        forward_loan_take(&loan, target, 1, false, shrinking(&loan), now_ms);
        assert_int_equal(forward_loan_limit(&loan, target, true, false, shrinking(&loan), now_ms + 3000), 0);
        assert_int_equal(forward_loan_limit(&loan, target, true, true, shrinking(&loan), now_ms + 3000), 1);
        forward_loan_take(&loan, target, 1, false, shrinking(&loan), now_ms + 3000);
    }
}

static void a_consumer_can_fill_its_batch(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    for (uint64_t held = 0; held < 100; held++) {
        uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS, held, 0);
        assert_int_equal(forward_loan_limit(&loan, target, true, false, shrinking(&loan), 1), 0);
        assert_int_equal(forward_loan_limit(&loan, target, true, true, shrinking(&loan), 1), 1);
        forward_loan_take(&loan, target, 1, false, shrinking(&loan), 1);
    }
}

static void cheap_attempts_do_not_become_rarer(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    for (uint64_t held = 0, now_ms = 0; now_ms < UINT64_C(86400000); held++, now_ms += 3000) {
        uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS | TARGET_IS_FORWARDING, held, 0);
        assert_int_equal(forward_loan_limit(&loan, target, false, true, shrinking(&loan), now_ms), 1);
        forward_loan_take(&loan, target, 1, true, shrinking(&loan), now_ms);
    }
}

/* Its rejections have left the queue, and it holds a message that has come back. */
static void a_consumer_that_rejects_is_not_filling_a_batch(void **state)
{
    (void)state;
    struct forward_loan loan = {0};
    uint64_t target = target_state(TARGET_IS_DRAINED | TARGET_HAS_CONSUMERS, 1, 0);
    forward_loan_take(&loan, target, 1, false, shrinking(&loan), 1);
    assert_int_equal(forward_loan_limit(&loan, target, true, true, shrinking(&loan), 2), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_day_of_rejections_gets_few_messages), cmocka_unit_test(a_consumer_can_fill_its_batch),
        cmocka_unit_test(repaid_batches_follow_at_once), cmocka_unit_test(a_fan_out_waits_for_an_acknowledgement),
        cmocka_unit_test(cheap_attempts_do_not_become_rarer), cmocka_unit_test(a_consumer_that_rejects_is_not_filling_a_batch),
        cmocka_unit_test(a_fan_out_continues_after_occasional_rejections), cmocka_unit_test(a_long_pause_ends_when_the_space_is_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
