#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/meta/cut_history.h"
#include "router/site.h"

static void add_cuts(struct cut_history *h, uint32_t timeline, uint64_t first, uint64_t last)
{
    for (uint64_t cut = first; cut <= last; cut++) cut_history_add(h, timeline, cut);
}

static void a_copy_has_exactly_the_cuts_that_were_added(void **state)
{
    (void)state;
    struct cut_history h = {0}, copy;
    struct buf bytes = {0};
    add_cuts(&h, 1, 100, 110);
    add_cuts(&h, 2, 50, 60);
    cut_history_encode(&h, &bytes);
    struct reader r = reader_of(buf_slice(&bytes));
    cut_history_decode(&copy, &r);
    assert_false(r.failed);
    assert_int_equal(copy.count, 2);
    for (uint64_t cut = 1; cut < 120; cut++) {
        assert_int_equal(cut_history_contains(&copy, 1, cut), cut >= 100 && cut <= 110);
        assert_int_equal(cut_history_contains(&copy, 2, cut), cut >= 50 && cut <= 60);
    }
    buf_close(&bytes);
}

static void lost_cuts_stay_out_when_the_same_leader_continues(void **state)
{
    (void)state;
    struct cut_history h = {0};
    add_cuts(&h, 1, 100, 110);
    add_cuts(&h, 2, 50, 60);
    assert_false(cut_history_has_later(&h, 2, 60));
    assert_true(cut_history_has_later(&h, 1, 110));
    cut_history_truncate(&h, 1, 105);
    add_cuts(&h, 1, 111, 112);
    assert_true(cut_history_contains(&h, 1, 105));
    assert_false(cut_history_contains(&h, 1, 106));
    assert_false(cut_history_contains(&h, 2, 50));
    cut_history_truncate(&h, 0, 0);
    assert_int_equal(h.count, 0);
}

static void a_full_history_accepts_only_what_precedes_it(void **state)
{
    (void)state;
    struct cut_history h = {0};
    for (uint64_t i = 1; i <= CUT_HISTORY_RANGES_MAX + 1; i++) cut_history_add(&h, 0, 10 * i);
    assert_int_equal(h.count, CUT_HISTORY_RANGES_MAX);
    assert_true(cut_history_contains(&h, 0, 10));
    assert_false(cut_history_contains(&h, 0, 25));
}

static void the_final_cut_stands_only_for_the_cuts_of_the_demoted_site(void **state)
{
    (void)state;
    struct cut_history h = {0};
    add_cuts(&h, 1, 10, 20);
    add_cuts(&h, 1, 100, 110);
    cut_history_add(&h, 1, SITE_FINAL_CUT);
    add_cuts(&h, 2, 50, 60);
    cut_history_truncate(&h, 1, SITE_FINAL_CUT);
    assert_true(cut_history_contains(&h, 1, SITE_FINAL_CUT));
    assert_true(cut_history_contains(&h, 1, 111));
    assert_false(cut_history_contains(&h, 1, 21));
    assert_false(cut_history_contains(&h, 1, 1000000));
    cut_history_truncate(&h, 1, 110);
    assert_false(cut_history_contains(&h, 1, SITE_FINAL_CUT));
    assert_false(cut_history_contains(&h, 1, 111));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_copy_has_exactly_the_cuts_that_were_added),
        cmocka_unit_test(lost_cuts_stay_out_when_the_same_leader_continues),
        cmocka_unit_test(a_full_history_accepts_only_what_precedes_it),
        cmocka_unit_test(the_final_cut_stands_only_for_the_cuts_of_the_demoted_site),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
