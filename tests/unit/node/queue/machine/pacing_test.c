/* Removals in steps, and deliveries that wait for a removal or for the clock. */
#include "node/queue/machine/clock.h"
#include "node/queue/machine/core/compat.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, STEP = 4, TTL_MS = 30000, HOUR_MS = 3600000 };

static void run_for(struct bench *b, uint64_t ms)
{
    b->wall.ms += ms;
    pass(b, ms);
    b->wall.after_outage = false;
    b->now_ms = b->machine.ops->time_ms(b->machine.self);
}

static void use_small_steps(struct bench *b)
{
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.removal_step = STEP});
}

static struct bench *at_version(void **state, enum machine_version version)
{
    struct bench *b = *state;
    use_small_steps(b);
    machine_upgrade(b->queues, version);
    b->wall.ms = UINT64_C(1700000000000);
    run_for(b, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    return b;
}

static void fill(struct bench *b, uint64_t queue, unsigned count, uint64_t ttl_ms)
{
    while (count--) publish_message(b, 0, queue, (struct message){"x", "group", .ttl_ms = ttl_ms});
}

static void has(struct bench *b, uint64_t queue, uint64_t ready, uint64_t pending)
{
    assert_int_equal(stat_of(b, queue).ready, ready);
    assert_int_equal(stat_of(b, queue).dead_letters_pending, pending);
}

static void forward_all(struct bench *b)
{
    dead_lettered(b, 1, UINT64_MAX);
}

static void limit_backlog(struct bench *b, uint64_t queue)
{
    struct queue_settings s = with_dead_letter_exchange();
    configure_at(b, 1, queue, s);
    fill(b, queue, 11, 0);
    s.max_length_bytes = 1;
    configure_at(b, 1, queue, s);
}

static void trimming_follows_the_target(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    limit_backlog(b, QUEUE);
    run_for(b, HOUR_MS);
    has(b, QUEUE, 7, STEP);
    restart(b);
    use_small_steps(b);
    forward_all(b);
    has(b, QUEUE, 3, STEP);
    forward_all(b);
    has(b, QUEUE, 1, 2);
}

static void entries_of_version_1_0_trim_at_once(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_0);
    limit_backlog(b, QUEUE);
    has(b, QUEUE, 1, 10);
}

static void a_crowded_group_takes_smaller_steps(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    for (uint64_t queue = 1; queue <= 3; queue++) limit_backlog(b, queue);
    has(b, 2, 7, STEP);
    has(b, 3, 10, 1);
}

static void expiry_pauses_without_spinning(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    fill(b, QUEUE, 10, TTL_MS);
    run_for(b, HOUR_MS);
    has(b, QUEUE, 6, STEP);
    assert_true(b->machine.ops->deadline_ms(b->machine.self) > b->now_ms + 100);
    forward_all(b);
    has(b, QUEUE, 2, STEP);
}

static void a_consumer_passes_expired_messages_in_steps(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    fill(b, QUEUE, 10, TTL_MS);
    publish(b, QUEUE, "lasting");
    run_for(b, HOUR_MS);
    attach(b, 1, QUEUE, 1, 0);
    counts(b, QUEUE, 3, 0);
    restart(b);
    run_for(b, 1);
    counts(b, QUEUE, 0, 1);
}

static bool is_reported_unused(struct bench *b)
{
    for (unsigned ms = 0; ms < 3000; ms += 50) {
        run_for(b, 50);
        for (size_t i = 0; i < b->effects.count; i++)
            if (b->effects.items[i].type == EFFECT_QUEUE_UNUSED) return true;
    }
    return false;
}

static void an_unused_queue_stays_for_its_dead_letters(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    s.expires_ms = 200;
    configure_at(b, 1, QUEUE, s);
    fill(b, QUEUE, STEP + 1, 100);
    assert_false(is_reported_unused(b));
    forward_all(b);
    assert_true(is_reported_unused(b));
}

static void outage(struct bench *b)
{
    b->wall.after_outage = true;
    b->wall.ms += HOUR_MS;
    run_for(b, 0);
}

static void hold_two_messages(struct bench *b, struct queue_settings s)
{
    configure_at(b, 1, QUEUE, s);
    fill(b, QUEUE, 2, TTL_MS);
    fill(b, QUEUE, 1, 0);
    outage(b);
    restart(b);
    get(b, 1, QUEUE);
    attach(b, 1, QUEUE, 1, 0);
    run_for(b, 2000);
    counts(b, QUEUE, 3, 0);
}

static void confirmed_downtime_expires_held_messages(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    hold_two_messages(b, plain_settings());
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    counts(b, QUEUE, 0, 1);
}

static void a_corrected_clock_releases_a_held_message_group(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    hold_two_messages(b, s);
    b->wall.ms -= HOUR_MS;
    run_for(b, 1000);
    counts(b, QUEUE, 0, 3);
}

static void downtime_holds_neither_lasting_nor_new_messages(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, 2L * HOUR_MS);
    outage(b);
    fill(b, QUEUE, 1, 100);
    fill(b, QUEUE, 1, TTL_MS);
    attach(b, 1, QUEUE, 1, 0);
    counts(b, QUEUE, 0, 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(trimming_follows_the_target),
        BENCH_TEST(entries_of_version_1_0_trim_at_once),
        BENCH_TEST(a_crowded_group_takes_smaller_steps),
        BENCH_TEST(expiry_pauses_without_spinning),
        BENCH_TEST(a_consumer_passes_expired_messages_in_steps),
        BENCH_TEST(an_unused_queue_stays_for_its_dead_letters),
        BENCH_TEST(confirmed_downtime_expires_held_messages),
        BENCH_TEST(a_corrected_clock_releases_a_held_message_group),
        BENCH_TEST(downtime_holds_neither_lasting_nor_new_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
