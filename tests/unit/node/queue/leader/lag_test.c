/* When publishers wait for consumers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/leader/lag.h"

enum { RUN_MS = 10000, WINDOW = 1000 };

/* A publisher brings `in` messages in each millisecond in which it may, and a consumer takes up to `out`. */
static struct lag_counts run(uint64_t in, uint64_t out)
{
    struct lag lag = {0};
    struct lag_counts counts = {0};
    for (uint64_t ms = 0; ms < RUN_MS; ms++) {
        if (!lag_holds(&lag)) counts.came += in;
        counts.delivered = counts.delivered + out < counts.came ? counts.delivered + out : counts.came;
        lag_note(&lag, counts, ms);
    }
    return counts;
}

static void a_consumer_that_is_nearly_as_fast_gets_all(void **state)
{
    (void)state;
    for (uint64_t out = 800; out <= WINDOW; out += 50) {
        struct lag_counts counts = run(WINDOW, out);
        assert_int_equal(counts.delivered, out * RUN_MS);
        assert_true(counts.delivered * 100 >= counts.came * 99);
    }
}

static void nobody_waits_for_a_slow_consumer(void **state)
{
    (void)state;
    for (uint64_t out = 0; out < 700; out += 50) assert_int_equal(run(WINDOW, out).came, WINDOW * RUN_MS);
    assert_int_equal(run(10, 9).came, 10 * RUN_MS);
}

static void a_consumer_that_stops_is_waited_for_only_shortly(void **state)
{
    (void)state;
    struct lag lag = {0};
    struct lag_counts counts = {0};
    uint64_t waited_ms = 0;
    for (uint64_t ms = 0; ms < RUN_MS; ms++) {
        if (lag_holds(&lag)) waited_ms++;
        else counts.came += WINDOW;
        if (ms < RUN_MS / 2) counts.delivered = counts.came;
        lag_note(&lag, counts, ms);
    }
    assert_in_range(waited_ms, 1, 2 * LAG_WAIT_MAX_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_consumer_that_is_nearly_as_fast_gets_all),
        cmocka_unit_test(nobody_waits_for_a_slow_consumer),
        cmocka_unit_test(a_consumer_that_stops_is_waited_for_only_shortly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
