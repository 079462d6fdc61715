/* How long bulk work pauses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/sys/throttle.h"

enum { MS = 1000000 /* ns */ };

static uint64_t read_clock(void *self)
{
    return *(uint64_t *)self;
}

static uint64_t pause_after_ms(struct throttle *t, uint64_t step_ns)
{
    throttle_begin(t);
    *(uint64_t *)t->foreground->self += step_ns;
    throttle_end(t);
    return throttle_pause_ms(t);
}

static void there_are_pauses_only_while_small_messages_come(void **state)
{
    (void)state;
    uint64_t now_ns = MS;
    struct foreground f = {.now_ns = read_clock, .self = &now_ns};
    struct throttle t = {&f};
    assert_int_equal(pause_after_ms(&t, MS), 0);
    foreground_note(&f, now_ns / MS, 1);
    assert_int_equal(pause_after_ms(&t, MS), THROTTLE_PAUSE_FACTOR);
    now_ns += (uint64_t)FOREGROUND_MS * MS;
    assert_int_equal(pause_after_ms(&t, MS), 0);
    assert_false(foreground_is_active(NULL));
}

static void short_pauses_add_up_and_long_ones_are_cut(void **state)
{
    (void)state;
    uint64_t now_ns = MS;
    struct foreground f = {.now_ns = read_clock, .self = &now_ns};
    struct throttle t = {&f};
    foreground_note(&f, now_ns / MS, 1);
    for (int i = 1; i <= 5; i++) assert_int_equal(pause_after_ms(&t, MS / 5 / THROTTLE_PAUSE_FACTOR), i / 5);
    assert_int_equal(pause_after_ms(&t, (uint64_t)100 * MS), THROTTLE_PAUSE_MAX_MS);
}

static void a_thread_sleeps_for_its_pause(void **state)
{
    (void)state;
    struct foreground f;
    struct throttle t = {&f};
    foreground_init(&f);
    foreground_note(&f, UINT64_MAX / 2, 1);
    throttle_begin(&t);
    uint64_t ended_ns = f.now_ns(NULL) + MS;
    while (f.now_ns(NULL) < ended_ns) continue;
    throttle_sleep(&t);
    assert_true(f.now_ns(NULL) >= ended_ns + (uint64_t)THROTTLE_PAUSE_FACTOR * MS);
}

static void nothing_is_throttled_at_full_load(void **state)
{
    (void)state;
    uint64_t now_ns = MS;
    struct foreground f = {.now_ns = read_clock, .self = &now_ns};
    for (int round = 0; round < 3; round++) {
        bool full = round == 1;
        for (int ms = 0; ms < 2 * FOREGROUND_MS; ms++, now_ns += MS)
            foreground_note(&f, now_ns / MS, full ? 2 * FOREGROUND_FULL_BYTES_A_MS : FOREGROUND_FULL_BYTES_A_MS / 2);
        assert_int_equal(foreground_is_active(&f), !full);
    }
}

struct steps {
    const uint8_t *next;
    unsigned count;
};

static void count_step(void *arg, struct slice step)
{
    struct steps *steps = arg;
    assert_ptr_equal(step.data, steps->next);
    steps->next += step.size;
    steps->count++;
}

static unsigned count_steps(const struct foreground *f, size_t size)
{
    uint8_t *bytes = mem_zalloc(size);
    struct steps steps = {bytes};
    throttle_in_steps(f, slice_of(bytes, size), count_step, &steps);
    assert_ptr_equal(steps.next, bytes + size);
    mem_free(bytes);
    return steps.count;
}

static void only_a_large_message_beside_small_ones_is_divided(void **state)
{
    (void)state;
    uint64_t now_ns = MS;
    struct foreground f = {.now_ns = read_clock, .self = &now_ns};
    assert_int_equal(count_steps(NULL, THROTTLE_LARGE_BYTES), 1);
    assert_int_equal(count_steps(&f, THROTTLE_LARGE_BYTES), 1);
    foreground_note(&f, now_ns / MS, 1);
    assert_int_equal(count_steps(&f, THROTTLE_LARGE_BYTES - 1), 1);
    assert_int_equal(count_steps(&f, THROTTLE_LARGE_BYTES), THROTTLE_LARGE_BYTES / THROTTLE_STEP_BYTES);
    assert_int_equal(count_steps(&f, THROTTLE_LARGE_BYTES + 1), THROTTLE_LARGE_BYTES / THROTTLE_STEP_BYTES + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(there_are_pauses_only_while_small_messages_come),
        cmocka_unit_test(short_pauses_add_up_and_long_ones_are_cut),
        cmocka_unit_test(a_thread_sleeps_for_its_pause),
        cmocka_unit_test(nothing_is_throttled_at_full_load),
        cmocka_unit_test(only_a_large_message_beside_small_ones_is_divided),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
