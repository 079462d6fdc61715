/* The cuts that a primary remembers for the export after a failover. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/sites/standby/recent_cuts.h"

enum { CUT_EVERY_MS = 200, MANY = 2 * RECENT_CUTS_MAX };

static void take(struct recent_cuts *cuts, uint64_t cut, uint64_t fetched)
{
    recent_cuts_add(cuts, (struct recent_cut){cut, cut_fingerprint(cut, cut * CUT_EVERY_MS)}, fetched);
}

static bool has(const struct recent_cuts *cuts, uint64_t cut, uint64_t late_ms)
{
    return recent_cuts_contain(cuts, cut_fingerprint(cut, (cut * CUT_EVERY_MS) + late_ms));
}

static void the_last_cuts_of_a_silent_standby_stay(void **state)
{
    struct recent_cuts cuts = {0}, copy = {0};
    struct buf bytes = {0};
    (void)state;
    for (uint64_t cut = 1; cut <= MANY; cut++) take(&cuts, cut, cut - 1);
    for (uint64_t cut = 1; cut <= MANY; cut++) take(&cuts, MANY + cut, MANY);
    recent_cuts_encode(&cuts, &bytes);
    struct reader r = reader_of(buf_slice(&bytes));
    recent_cuts_decode(&copy, &r);
    assert_false(r.failed || reader_left(&r));
    assert_int_equal(copy.count, RECENT_CUTS_MAX);
    assert_false(has(&copy, MANY - RECENT_CUTS_FETCHED, 0));
    assert_true(has(&copy, MANY - RECENT_CUTS_FETCHED + 1, 0));
    assert_true(has(&copy, MANY + 1, 0));
    assert_true(has(&copy, MANY + MANY, 0));
    assert_false(has(&copy, MANY, 1)); /* A resumed snapshot has the same ID at another time. */
    buf_close(&bytes);
    recent_cuts_close(&copy);
    recent_cuts_close(&cuts);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_last_cuts_of_a_silent_standby_stay)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
