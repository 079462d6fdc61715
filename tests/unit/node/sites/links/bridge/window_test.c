/* The prefetch count that a link chooses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/sites/links/bridge/window.h"

/* A network that carries `capacity` messages a second with a round trip of `round_trip_ms`. */
struct line {
    uint64_t round_trip_ms, capacity, message_size, limit;
};

static uint32_t run(struct window *w, struct window_sample *now, struct line line, uint64_t duration_ms)
{
    enum { STEP_MS = 10 };
    for (uint64_t end_ms = now->now_ms + duration_ms; now->now_ms < end_ms;) {
        uint64_t rate = w->size * UINT64_C(1000) / line.round_trip_ms;
        uint64_t messages = (rate < line.capacity ? rate : line.capacity) * STEP_MS / 1000;
        *now = (struct window_sample){now->now_ms + STEP_MS, now->messages + messages,
                                      now->bytes + messages * line.message_size};
        window_update(w, *now, line.round_trip_ms, line.limit ? line.limit : UINT64_MAX);
    }
    return w->size;
}

static uint32_t settled_size(struct line line)
{
    struct window w;
    struct window_sample now = {0};
    window_init(&w, 1000, now);
    return run(&w, &now, line, 20000);
}

static void it_covers_a_long_round_trip_within_a_second(void **state)
{
    (void)state;
    struct window w;
    struct window_sample now = {0};
    window_init(&w, 1000, now);
    assert_in_range(run(&w, &now, (struct line){80, 200000, 128, 0}, 1000), 16000, WINDOW_MAX);
    assert_in_range(settled_size((struct line){300, 1000000, 128, 0}), WINDOW_MAX * 2 / 3, WINDOW_MAX);
}

static void it_stays_small_where_the_round_trip_is_not_the_limit(void **state)
{
    (void)state;
    assert_int_equal(settled_size((struct line){1, 300000, 128, 0}), 1000);
    assert_int_equal(settled_size((struct line){80, 2000, 128, 0}), 1000);
}

static void it_is_bounded_in_bytes_and_by_what_is_left_to_move(void **state)
{
    (void)state;
    assert_in_range(settled_size((struct line){80, 1000000, 4096, 0}), 4000, WINDOW_BYTES_MAX / 4096);
    assert_int_equal(settled_size((struct line){80, 1000000, 1 << 20, 0}), 1000);
    assert_int_equal(settled_size((struct line){80, 1000000, 128, 2500}), 2500);
}

static void it_shrinks_when_the_destination_slows_down(void **state)
{
    (void)state;
    struct window w;
    struct window_sample now = {0};
    window_init(&w, 1000, now);
    uint32_t large = run(&w, &now, (struct line){80, 200000, 128, 0}, 2000);
    assert_int_equal(run(&w, &now, (struct line){80, 100, 128, 0}, WINDOW_SHRINK_MS - 1000), large);
    assert_int_equal(run(&w, &now, (struct line){80, 100, 128, 0}, 2000), 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_covers_a_long_round_trip_within_a_second),
        cmocka_unit_test(it_stays_small_where_the_round_trip_is_not_the_limit),
        cmocka_unit_test(it_is_bounded_in_bytes_and_by_what_is_left_to_move),
        cmocka_unit_test(it_shrinks_when_the_destination_slows_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
