/* The ranges of a lane never lose a number, and stay within their bound. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "node/queue/machine/queues/fair_ranges.h"

enum { STEPS = 3000, KEPT = 100, RANGES_MAX = 12, SPREAD = 200000 };

static void reload(struct fair_ranges *s)
{
    struct buf b = {0};
    fair_ranges_encode(s, &b);
    fair_ranges_close(s);
    struct reader r = reader_of(buf_slice(&b));
    fair_ranges_decode(s, &r, UINT32_MAX);
    assert_false(r.failed || reader_left(&r));
    buf_close(&b);
}

static void no_number_is_lost(void **state)
{
    (void)state;
    struct fair_ranges s = {0};
    uint64_t numbers[KEPT] = {0}, lowest = 1;
    for (unsigned step = 0; step < STEPS; step++) {
        numbers[step % KEPT] = lowest + hash_u64(step) % SPREAD;
        fair_ranges_add(&s, numbers[step % KEPT], RANGES_MAX);
        if (step % 7 == 0) lowest += SPREAD / 5;
        fair_ranges_trim(&s, lowest);
        if (step % 97 == 0) reload(&s);
        assert_in_range(s.tail - s.head, 0, RANGES_MAX);
        for (unsigned i = 0; i < KEPT; i++) {
            size_t at = fair_ranges_find(&s, numbers[i]);
            assert_int_equal(at < s.tail && s.items[at].first <= numbers[i], numbers[i] >= lowest);
        }
    }
    fair_ranges_close(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_number_is_lost)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
