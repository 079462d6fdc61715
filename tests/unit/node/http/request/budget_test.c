/* Which large requests go on, which wait, and which are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/http/request/budget.h"

enum { UNSENT_BYTES = 300 << 20 };

static void *acquire(void *request)
{
    http_budget_acquire(request);
    return NULL;
}

static void large_requests_take_turns(void **state)
{
    (void)state;
    struct http h = {.budget = http_budget_create(NULL)};
    struct request first = {.http = &h}, second = first, change = {.http = &h, .method = HTTP_DELETE};
    pthread_t thread;
    assert_true(http_budget_acquire(&first));
    assert_true(http_budget_acquire(&first));
    assert_true(http_budget_acquire(&change));
    assert_false(http_budget_try_acquire(&second));
    assert_int_equal(pthread_create(&thread, NULL, acquire, &second), 0);
    http_budget_release(&first);
    pthread_join(thread, NULL);
    assert_int_equal(second.permit, PERMIT_HELD);
    atomic_store(&h.closing, true);
    assert_false(http_budget_acquire(&first));
    assert_int_equal(first.permit, PERMIT_REFUSED);
    http_budget_destroy(h.budget);
}

static void unsent_replies_hold_up_all_but_the_operator(void **state)
{
    (void)state;
    struct http h = {.budget = http_budget_create(NULL)};
    struct request agent = {.http = &h}, local = {.http = &h, .local = true};
    http_budget_charge(h.budget, UNSENT_BYTES);
    assert_false(http_budget_try_acquire(&agent));
    assert_true(http_budget_try_acquire(&local));
    http_budget_release(&local);
    http_budget_refund(h.budget, UNSENT_BYTES);
    assert_true(http_budget_try_acquire(&agent));
    http_budget_destroy(h.budget);
}

static void a_load_does_not_wait_for_a_listing(void **state)
{
    (void)state;
    struct http h = {.budget = http_budget_create(NULL)};
    struct request listing = {.http = &h};
    struct memory_claim first, second;
    assert_true(http_budget_acquire(&listing));
    assert_true(http_budget_begin_load(&h, &first, UNSENT_BYTES));
    atomic_store(&h.closing, true);
    assert_false(http_budget_begin_load(&h, &second, UNSENT_BYTES));
    http_budget_end_load(&h, &first);
    assert_true(http_budget_begin_load(&h, &second, UNSENT_BYTES));
    http_budget_destroy(h.budget);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_requests_take_turns),
        cmocka_unit_test(unsent_replies_hold_up_all_but_the_operator),
        cmocka_unit_test(a_load_does_not_wait_for_a_listing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
