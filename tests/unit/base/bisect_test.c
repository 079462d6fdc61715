#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/bisect.h"

static void every_range_gives_the_same_index_as_a_scan(void **state)
{
    (void)state;
    static const unsigned items[] = {1, 3, 3, 3, 4, 7, 7, 9};
    for (size_t end = 0; end <= sizeof items / sizeof *items; end++)
        for (size_t first = 0; first <= end; first++)
            for (unsigned wanted = 0; wanted <= 10; wanted++) {
                size_t expected = first;
                while (expected < end && items[expected] < wanted) expected++;
                assert_int_equal(BISECT(i, first, end, items[i] < wanted), expected);
            }
}

static void the_highest_indexes_do_not_overflow(void **state)
{
    (void)state;
    assert_int_equal(BISECT(i, 0, SIZE_MAX, i < SIZE_MAX - 1), SIZE_MAX - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_range_gives_the_same_index_as_a_scan),
                                       cmocka_unit_test(the_highest_indexes_do_not_overflow)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
