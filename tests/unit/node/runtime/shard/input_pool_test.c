/* The order in which waiting claims are granted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/runtime/shard/input_pool.h"

static void ignore_wake_up(void *arg)
{
    (void)arg;
}

static void small_claims_do_not_starve_a_larger_one(void **state)
{
    enum { LIMIT = 10, HOLDER = 0, OVERDRAFT, LARGE, SMALL, CLAIMS };
    struct input_pool pool;
    struct input_claim claims[CLAIMS] = {0};
    (void)state;
    input_pool_init(&pool, ignore_wake_up);
    input_pool_set_limit(&pool, LIMIT);
    pool.keeps_order = true;
    for (unsigned i = 0; i < CLAIMS; i++) claims[i].is_proven = true;
    assert_true(input_pool_claim(&pool, &claims[HOLDER], 1));
    assert_true(input_pool_claim(&pool, &claims[OVERDRAFT], LIMIT));
    assert_false(input_pool_claim(&pool, &claims[LARGE], LIMIT));
    assert_false(input_pool_claim(&pool, &claims[SMALL], 1));
    input_pool_release(&pool, &claims[HOLDER]);
    assert_false(atomic_load(&claims[LARGE].waits));
    assert_true(atomic_load(&claims[SMALL].waits));
    input_pool_release(&pool, &claims[LARGE]);
    assert_false(atomic_load(&claims[SMALL].waits));
    for (unsigned i = 0; i < CLAIMS; i++) input_pool_release(&pool, &claims[i]);
    input_pool_close(&pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(small_claims_do_not_starve_a_larger_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
