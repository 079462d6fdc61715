/* Claims wait only when memory is not free, smallest first, and one of any size always gets through. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/memory_claim.h"

#define MIB (UINT64_C(1) << 20)
enum { WATERMARK_MIB = 800, USABLE_MIB = 700, ASSURED_MIB = 50 };

static uint64_t resident;

static uint64_t measure(void)
{
    return resident;
}

static struct memory_account account_with(uint64_t free_mib)
{
    struct memory_account a = {.resident_bytes = measure};
    memory_account_set_watermark(&a, WATERMARK_MIB * MIB);
    resident = (USABLE_MIB - free_mib) * MIB;
    return a;
}

static void a_claim_leaves_room_for_smaller_ones(void **state)
{
    (void)state;
    struct memory_account a = account_with(500);
    struct memory_claim claims[3] = {0};
    assert_true(memory_claim_request(&a, &claims[0], 400 * MIB, 0));
    assert_int_equal(memory_account_free_bytes(&a, 0), 100 * MIB);
    assert_false(memory_claim_request(&a, &claims[1], 100 * MIB, 0));
    assert_true(memory_claim_request(&a, &claims[2], 80 * MIB, 0));
    memory_claim_release(&a, &claims[0]);
    memory_claims_serve(&a, MEMORY_MEASURE_MS);
    assert_int_equal(claims[1].bytes, 100 * MIB);
    assert_int_equal(memory_claims_deadline_ms(&a), UINT64_MAX);
}

static void a_full_node_serves_the_smallest_first_and_one_of_any_size(void **state)
{
    (void)state;
    struct memory_account a = account_with(0);
    struct memory_claim huge = {0}, first = {0}, larger = {0}, smaller = {0}, output = {.use = USE_OUTPUT};
    assert_true(memory_claim_request(&a, &huge, 1000 * MIB, 0));
    assert_true(memory_claim_request(&a, &first, ASSURED_MIB * MIB, 0));
    assert_false(memory_claim_request(&a, &larger, 40 * MIB, 0));
    assert_false(memory_claim_request(&a, &smaller, 20 * MIB, 0));
    assert_true(memory_claim_request(&a, &output, 1000 * MIB, 0));
    memory_claim_release(&a, &first);
    memory_claims_serve(&a, 0);
    assert_int_equal(smaller.bytes, 20 * MIB);
    assert_int_equal(memory_claims_waiting(&a, USE_INPUT), 1);
    memory_claim_release(&a, &larger);
    assert_int_equal(memory_account_total(&a, USE_WANTED), 0);
}

static void claims_that_grow_do_not_wait_for_each_other(void **state)
{
    (void)state;
    struct memory_account a = account_with(0);
    struct memory_claim claims[2] = {0};
    for (unsigned i = 0; i < 2; i++) assert_true(memory_claim_request(&a, &claims[i], ASSURED_MIB / 2 * MIB, 0));
    assert_true(memory_claim_request(&a, &claims[0], 100 * MIB, 0));
    assert_false(memory_claim_request(&a, &claims[1], 100 * MIB, 0));
    assert_true(memory_claim_request(&a, &claims[0], 200 * MIB, 0));
    memory_claim_release(&a, &claims[0]);
    memory_claims_serve(&a, 0);
    assert_int_equal(claims[1].bytes, 100 * MIB);
}

static void smaller_claims_do_not_starve_a_large_one(void **state)
{
    (void)state;
    struct memory_account a = account_with(200);
    struct memory_claim small = {0}, large = {0};
    assert_true(memory_claim_request(&a, &small, 60 * MIB, 0));
    assert_false(memory_claim_request(&a, &large, 300 * MIB, 0));
    memory_claims_serve(&a, MEMORY_TIMEOUT_MS - MEMORY_MEASURE_MS);
    assert_int_equal(large.bytes, 0);
    memory_claims_serve(&a, MEMORY_TIMEOUT_MS);
    assert_int_equal(large.bytes, 300 * MIB);
}

static void shards_take_turns_with_the_overdraft(void **state)
{
    (void)state;
    struct memory_totals totals = {0};
    struct memory_account shards[2] = {account_with(0), account_with(0)};
    struct memory_claim claims[2] = {0};
    for (unsigned i = 0; i < 2; i++) memory_account_join(&shards[i], &totals);
    assert_true(memory_claim_request(&shards[0], &claims[0], 100 * MIB, 0));
    assert_false(memory_claim_request(&shards[1], &claims[1], 100 * MIB, 0));
    memory_claim_release(&shards[0], &claims[0]);
    assert_false(memory_claim_request(&shards[0], &claims[0], 100 * MIB, 0));
    for (unsigned i = 0; i < 2; i++) memory_claims_serve(&shards[i], MEMORY_MEASURE_MS);
    assert_int_equal(claims[0].bytes, 0);
    assert_int_equal(claims[1].bytes, 100 * MIB);
}

static void a_slow_claim_leaves_the_assured_part_to_others(void **state)
{
    (void)state;
    struct memory_account a = {.resident_bytes = measure, .usable_bytes = 100, .assured_bytes = 20};
    struct memory_claim slow = {.use = USE_INPUT};
    struct memory_claim large = slow;
    struct memory_claim fast = slow;
    resident = 0;
    assert_true(memory_claim_try(&a, &slow, 80, 0));
    assert_true(memory_claim_slow_down(&a, &slow, 40, 0));
    assert_int_equal(memory_account_free_bytes(&a, 0), 60);
    assert_true(memory_claim_try(&a, &large, 200, 0)); /* the overdraft */
    assert_false(memory_claim_slow_down(&a, &large, 100, 0));
    assert_false(memory_claim_try(&a, &slow, 41, 0));
    assert_true(memory_claim_try(&a, &fast, 20, 0));
    memory_claim_release(&a, &slow);
    memory_claim_release(&a, &large);
    memory_claim_release(&a, &fast);
    assert_int_equal(memory_account_total(&a, USE_INPUT) + memory_account_total(&a, USE_RESERVED), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_claim_leaves_room_for_smaller_ones),
        cmocka_unit_test(a_full_node_serves_the_smallest_first_and_one_of_any_size),
        cmocka_unit_test(claims_that_grow_do_not_wait_for_each_other),
        cmocka_unit_test(smaller_claims_do_not_starve_a_large_one),
        cmocka_unit_test(a_slow_claim_leaves_the_assured_part_to_others),
        cmocka_unit_test(shards_take_turns_with_the_overdraft),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
