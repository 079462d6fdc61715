/* The order and outcome of confirms. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/protocols/rules/confirms.h"

static uint64_t add(struct confirms *c, uint64_t now_ms, unsigned groups, bool definite)
{
    uint64_t tag = confirms_add(c, now_ms, 10, 0, definite);
    confirms_expect(c, tag, groups);
    return tag;
}

static void expect_next(struct confirms *c, uint64_t tag, enum confirm_outcome outcome, bool in_order)
{
    struct confirm confirm;
    assert_true(confirms_next(c, &confirm));
    assert_int_equal(confirm.tag, tag);
    assert_int_equal(confirm.outcome, outcome);
    assert_int_equal(confirm.in_order, in_order);
}

static void each_publish_is_reported_once(void **state)
{
    (void)state;
    struct confirms c;
    struct confirm none;
    confirms_init(&c);
    confirms_enable(&c);
    for (unsigned i = 0; i < 4; i++) add(&c, 0, i == 1 ? 2 : 1, false);
    assert_true(confirms_reply(&c, 3, true));
    assert_true(confirms_reply(&c, 1, true));
    assert_false(confirms_reply(&c, 2, false));
    expect_next(&c, 1, CONFIRM_STORED, true);
    expect_next(&c, 3, CONFIRM_STORED, false);
    assert_false(confirms_next(&c, &none));
    assert_true(confirms_reply(&c, 4, true));
    assert_true(confirms_reply(&c, 2, true));
    expect_next(&c, 2, CONFIRM_REFUSED, true);
    expect_next(&c, 4, CONFIRM_STORED, true);
    assert_false(confirms_next(&c, &none));
    assert_int_equal(confirms_outstanding(&c), 0);
    assert_int_equal(c.bytes, 0);
    confirms_close(&c);
}

static void a_timeout_is_reported_only_where_it_states_no_outcome(void **state)
{
    (void)state;
    struct confirms c;
    confirms_init(&c);
    confirms_enable(&c);
    add(&c, 0, 1, false);
    add(&c, 50, 1, true);
    assert_false(confirms_overdue(&c, 99, 100));
    assert_true(confirms_overdue(&c, 100, 100));
    assert_true(confirms_expire(&c, 100, 100));
    expect_next(&c, 1, CONFIRM_TIMED_OUT, true);
    assert_false(confirms_reply(&c, 1, true));
    assert_false(confirms_expire(&c, 150, 100));
    assert_true(confirms_reply(&c, 2, true));
    expect_next(&c, 2, CONFIRM_STORED, true);
    confirms_close(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_publish_is_reported_once),
        cmocka_unit_test(a_timeout_is_reported_only_where_it_states_no_outcome),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
