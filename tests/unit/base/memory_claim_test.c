/* Claims wait only when memory is not free, smallest first, and one of any size always gets through. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/memory_claim.h"

#define MIB (UINT64_C(1) << 20)
enum { WATERMARK_MIB = 800, USABLE_MIB = 700, ASSURED_MIB = 50, LATER_MS = 1000 };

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

static void uncommitted_publishes_use_up_the_assured_input(void **state)
{
    (void)state;
    struct memory_account a = account_with(0);
    struct memory_claim input = {0}, output = {.use = USE_OUTPUT};
    a.uncommitted_bytes = ASSURED_MIB * MIB;
    assert_false(memory_claim_request(&a, &input, MIB, 0));
    assert_true(memory_claim_request(&a, &output, MIB, 0));
    a.uncommitted_bytes -= MIB;
    memory_claims_serve(&a, MEMORY_MEASURE_MS);
    assert_int_equal(input.bytes, MIB);
}

static void uncommitted_publishes_delay_a_claim_only_until_the_timeout(void **state)
{
    (void)state;
    struct memory_account a = account_with(0);
    struct memory_claim input = {0};
    a.uncommitted_bytes = ASSURED_MIB * MIB;
    assert_false(memory_claim_request(&a, &input, MIB, 0));
    memory_claims_serve(&a, MEMORY_TIMEOUT_MS - LATER_MS);
    assert_int_equal(input.bytes, 0);
    memory_claims_serve(&a, MEMORY_TIMEOUT_MS);
    assert_int_equal(input.bytes, MIB);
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

static void uploads_that_go_on_can_double_and_the_largest_is_next(void **state)
{
    (void)state;
    struct memory_account a = account_with(600);
    struct memory_claim uploads[3] = {0}, overdraft = {.use = USE_UPLOADS}, fast = {0};
    static const uint64_t sizes_mib[] = {60, 80, 150};
    assert_true(memory_claim_try(&a, &overdraft, 1000 * MIB, 0));
    memory_claim_note_resident(&a, &overdraft, 1000 * MIB);
    for (unsigned i = 0; i < 3; i++) {
        assert_true(memory_claim_try(&a, &uploads[i], 10 * MIB, 0));
        memory_claim_note_resident(&a, &uploads[i], MIB);
        assert_true(memory_claim_change_use(&a, &uploads[i], USE_UPLOADS, 0));
        assert_int_equal(uploads[i].bytes, MIB + 1);
    }
    assert_int_equal(memory_account_total(&a, USE_INPUT) + memory_account_total(&a, USE_RESERVED), 0);
    for (unsigned i = 0; i < 3; i++) assert_true(memory_claim_try(&a, &uploads[i], sizes_mib[i] * MIB, LATER_MS));
    assert_false(memory_claim_request(&a, &uploads[1], 160 * MIB, LATER_MS));
    assert_false(memory_claim_request(&a, &uploads[0], 61 * MIB, LATER_MS));
    assert_true(memory_claim_try(&a, &fast, 200 * MIB, LATER_MS));
    memory_claim_release(&a, &fast);
    memory_claims_serve(&a, (uint64_t)2 * LATER_MS);
    assert_int_equal(memory_claims_waiting(&a, USE_UPLOADS), 2);
    memory_claim_release(&a, &uploads[2]);
    memory_claims_serve(&a, (uint64_t)3 * LATER_MS);
    assert_int_equal(uploads[0].bytes + uploads[1].bytes, 221 * MIB);
    assert_int_equal(memory_account_total(&a, USE_PAUSED), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_claim_leaves_room_for_smaller_ones),
        cmocka_unit_test(uncommitted_publishes_use_up_the_assured_input),
        cmocka_unit_test(uncommitted_publishes_delay_a_claim_only_until_the_timeout),
        cmocka_unit_test(a_full_node_serves_the_smallest_first_and_one_of_any_size),
        cmocka_unit_test(claims_that_grow_do_not_wait_for_each_other),
        cmocka_unit_test(smaller_claims_do_not_starve_a_large_one),
        cmocka_unit_test(uploads_that_go_on_can_double_and_the_largest_is_next),
        cmocka_unit_test(shards_take_turns_with_the_overdraft),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
