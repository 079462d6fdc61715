/* A node's wall clock is capped only if it is far ahead of at least half of the nodes. */
#include "node/runtime/engine/peer_clocks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOW_MS = 1000, RIGHT_MS = 100000000, AHEAD_MS = 2 * RIGHT_MS };

static uint64_t capped(const struct peer_clocks *clocks, uint64_t wall_ms)
{
    return peer_clocks_cap(peer_clocks_limit(clocks, NOW_MS), wall_ms, NOW_MS);
}

static void one_wrong_clock_is_outvoted(void **state)
{
    (void)state;
    struct peer_clocks clocks = {0};
    assert_int_equal(capped(&clocks, AHEAD_MS), AHEAD_MS);
    peer_clocks_note(&clocks, 2, RIGHT_MS, NOW_MS);
    assert_int_equal(capped(&clocks, AHEAD_MS), RIGHT_MS);
    peer_clocks_note(&clocks, 3, 1, NOW_MS);
    assert_int_equal(capped(&clocks, AHEAD_MS), RIGHT_MS);
    assert_int_equal(capped(&clocks, RIGHT_MS + 5000), RIGHT_MS + 5000);
}

static void jitter_and_old_or_impossible_reports_are_ignored(void **state)
{
    (void)state;
    struct peer_clocks clocks = {0};
    peer_clocks_note(&clocks, 2, RIGHT_MS, NOW_MS);
    peer_clocks_note(&clocks, 2, RIGHT_MS - 1500, NOW_MS);
    peer_clocks_note(&clocks, 2, UINT64_MAX, NOW_MS);
    peer_clocks_note(&clocks, UINT8_MAX, AHEAD_MS, NOW_MS);
    assert_int_equal(capped(&clocks, AHEAD_MS), RIGHT_MS);
    assert_true(peer_clocks_limit(&clocks, NOW_MS + PEER_CLOCK_VALID_MS) == PEER_CLOCK_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_wrong_clock_is_outvoted),
        cmocka_unit_test(jitter_and_old_or_impossible_reports_are_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
