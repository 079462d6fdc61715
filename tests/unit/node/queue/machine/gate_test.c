/* The delivery rate, max-unacked and retry schedules. */
#include "base/random.h"
#include "node/queue/machine/usage.h"
#include "tests/unit/node/queue/machine/bench.h"

#define PER_SECOND INT64_C(86400)
#define PER_MINUTE INT64_C(1440)

static void set_limits(struct bench *b, int64_t rate, int64_t burst, int64_t max_unacked)
{
    struct queue_settings s = plain_settings();
    s.delivery_rate = rate;
    s.delivery_burst = burst;
    s.max_unacked = max_unacked;
    configure(b, 1, s);
}

static void fill(struct bench *b, unsigned count)
{
    while (count--) publish(b, 1, "m");
}

static uint64_t deadline_ms(struct bench *b)
{
    return b->machine.ops->deadline_ms(b->machine.self);
}

static void five_a_minute_are_twelve_seconds_apart(void **state)
{
    struct bench *b = *state;
    set_limits(b, 5 * PER_MINUTE, 0, 0);
    fill(b, 3);
    attach(b, 1, 1, 1, 0);
    attach(b, 2, 1, 1, 0);
    assert_string_equal(queue_machine_waiting_reason(b->machine.self, 1), "delivery-rate");
    for (unsigned sent = 1; sent < 3; sent++) {
        pass(b, 11999);
        counts(b, 1, 3 - sent, sent);
        pass(b, 1);
        counts(b, 1, 2 - sent, sent + 1);
    }
    assert_int_equal(deadline_ms(b), UINT64_MAX);
    requeue(b, 1, 1);
    counts(b, 1, 1, 2);
    assert_int_equal(deadline_ms(b), b->now_ms + 12000);
}

static void a_get_uses_a_token_but_no_timer(void **state)
{
    struct bench *b = *state;
    set_limits(b, PER_SECOND, 2, 0);
    fill(b, 9);
    for (unsigned round = 1; round <= 2; round++) {
        for (int i = 0; i < 3; i++) get(b, 1, 1);
        assert_int_equal(stat_of(b, 1).unacked, 2 * round);
        assert_int_equal(deadline_ms(b), UINT64_MAX);
        pass(b, COMMAND_TIME_MS_MAX / 2);
    }
}

static void neither_a_restart_nor_a_new_rate_grants_a_burst(void **state)
{
    struct bench *b = *state;
    set_limits(b, PER_SECOND, 3, 0);
    fill(b, 9);
    attach(b, 1, 1, 1, 0);
    pass(b, 500);
    restart(b);
    set_limits(b, 10 * PER_SECOND, 100, 0);
    pass(b, 49);
    counts(b, 1, 6, 3);
    pass(b, 1);
    counts(b, 1, 5, 4);
    set_limits(b, 0, 0, 0);
    counts(b, 1, 0, 9);
}

static void a_high_rate_releases_many_messages_in_one_entry(void **state)
{
    struct bench *b = *state;
    set_limits(b, 100000 * PER_SECOND, 400, 0);
    fill(b, 800);
    attach(b, 1, 1, 1, 0);
    counts(b, 1, 400, 400);
    assert_int_equal(deadline_ms(b), b->now_ms + 2);
    pass(b, 3);
    counts(b, 1, 100, 700);
}

static void the_bound_holds_in_every_period(void **state)
{
    enum { STEPS = 1500, RATE = 70, BURST = 4 };
    struct bench *b = *state;
    struct random random = {1};
    uint64_t at_ms[STEPS], sent[STEPS];
    set_limits(b, RATE * PER_SECOND, BURST, 0);
    attach(b, 1, 1, 1, 0);
    for (unsigned i = 0; i < STEPS; i++) {
        at_ms[i] = b->now_ms;
        sent[i] = stat_of(b, 1).unacked;
        for (unsigned j = 0; j < i; j++) assert_true(sent[i] - sent[j] <= BURST + RATE * (at_ms[i] - at_ms[j]) / 1000);
        if (random_percent(&random, 8)) fill(b, (unsigned)random_below(&random, 9));
        else if (random_percent(&random, 20)) get(b, 2, 1);
        else if (random_percent(&random, 2)) restart(b);
        else pass(b, random_below(&random, 20));
    }
    assert_true(sent[STEPS - 1] > 300);
}

static void any_settlement_makes_room_below_max_unacked(void **state)
{
    struct bench *b = *state;
    set_limits(b, 0, 0, 2);
    fill(b, 6);
    for (int i = 0; i < 3; i++) get(b, 1, 1);
    attach(b, 2, 1, 1, 0);
    counts(b, 1, 4, 2);
    assert_string_equal(queue_machine_waiting_reason(b->machine.self, 1), "max-unacked");
    ack(b, 1, 1);
    counts(b, 1, 3, 2);
    set_limits(b, 0, 0, 1);
    reject(b, 1, 2);
    counts(b, 1, 3, 1);
    ack(b, 2, 1);
    counts(b, 1, 2, 1);
}

static struct queue_settings retrying(void)
{
    struct queue_settings s = plain_settings();
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 1000;
    return s;
}

static void measure_delays(struct bench *b, struct queue_settings s, uint64_t *delays, unsigned count)
{
    configure(b, 1, s);
    fill(b, 1);
    attach(b, 1, 1, 1, 0);
    restart(b);
    for (unsigned i = 0; i < count; i++) {
        requeue(b, 1, i + 1);
        delays[i] = deadline_ms(b) - b->now_ms;
        pass(b, delays[i]);
    }
}

static void a_multiplier_raises_the_delay_up_to_the_maximum(void **state)
{
    static const uint64_t expected[] = {1000, 1700, 2890, 4913, 5000};
    uint64_t delays[200];
    struct queue_settings s = retrying();
    s.retry_multiplier = 1700;
    s.delayed_retry_max_ms = 5000;
    measure_delays(*state, s, delays, 200);
    for (unsigned i = 0; i < 200; i++) assert_int_equal(delays[i], expected[i < 4 ? i : 4]);
}

static void the_last_listed_delay_repeats(void **state)
{
    static const uint64_t expected[] = {30, 10, 500, 500};
    uint64_t delays[4];
    struct queue_settings s = retrying();
    s.retry_delays = (struct retry_delays){3, {30, 10, 500}};
    measure_delays(*state, s, delays, 4);
    assert_memory_equal(delays, expected, sizeof delays);
}

static void jitter_spreads_delays_that_have_reached_the_maximum(void **state)
{
    uint64_t delays[100];
    unsigned in_lower_half = 0;
    struct queue_settings s = retrying();
    s.delayed_retry_max_ms = 1000;
    s.retry_jitter = 20;
    measure_delays(*state, s, delays, 100);
    for (unsigned i = 0; i < 100; i++) {
        assert_in_range(delays[i], 800, 1000);
        in_lower_half += delays[i] < 900;
    }
    assert_in_range(in_lower_half, 35, 65);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(five_a_minute_are_twelve_seconds_apart),
        BENCH_TEST(a_get_uses_a_token_but_no_timer),
        BENCH_TEST(neither_a_restart_nor_a_new_rate_grants_a_burst),
        BENCH_TEST(a_high_rate_releases_many_messages_in_one_entry),
        BENCH_TEST(the_bound_holds_in_every_period),
        BENCH_TEST(any_settlement_makes_room_below_max_unacked),
        BENCH_TEST(a_multiplier_raises_the_delay_up_to_the_maximum),
        BENCH_TEST(the_last_listed_delay_repeats),
        BENCH_TEST(jitter_spreads_delays_that_have_reached_the_maximum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
