/* What the memory budget may hold back from consumers, and what it may not. */
#include "node/queue/machine/holders.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/usage.h"
#include "node/queue/machine/window.h"
#include "node/queue/machine/window_limit.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, BURST = 10, LIMIT = 3, LONG_TTL_MS = 60000 };

/* The window has room for one message. */
static struct bench *with_small_window(void **state, struct queue_settings s, bool is_paused)
{
    struct bench *b = *state;
    command_window_encode(begin(b, 1), (struct command_window){8, is_paused});
    end(b, 1);
    configure_at(b, 1, QUEUE, s);
    attach(b, 1, QUEUE, 1, 0);
    for (int i = 0; i < BURST; i++) publish_message(b, 0, QUEUE, (struct message){"x", "g"});
    return b;
}

static struct queue_settings limited(uint8_t overflow)
{
    struct queue_settings s = plain_settings();
    s.max_length_bytes = LIMIT;
    s.overflow = overflow;
    return s;
}

static void the_excess_is_delivered_instead_of_dropped(void **state)
{
    struct bench *b = with_small_window(state, limited(OVERFLOW_DROP_HEAD), false);
    counts(b, QUEUE, LIMIT, BURST - LIMIT);
    requeue(b, 1, 1);
    counts(b, QUEUE, LIMIT, BURST - LIMIT);
}

static void deliveries_make_room_instead_of_a_refusal(void **state)
{
    struct bench *b = with_small_window(state, limited(OVERFLOW_REJECT_PUBLISH), false);
    counts(b, QUEUE, LIMIT, BURST - LIMIT);
    restart(b);
    publish(b, QUEUE, "xxx");
    counts(b, QUEUE, 1, BURST);
}

static void a_client_that_does_not_read_gets_nothing(void **state)
{
    counts(with_small_window(state, limited(OVERFLOW_DROP_HEAD), true), QUEUE, LIMIT, 0);
}

static void deliver_short_lived_message(void **state, struct queue_settings s)
{
    struct bench *b = with_small_window(state, s, false);
    counts(b, QUEUE, BURST - 1, 1);
    publish_message(b, 0, QUEUE, (struct message){"x", "g", .ttl_ms = 1});
    counts(b, QUEUE, 0, BURST + 1);
}

static void a_short_ttl_behind_other_messages(void **state)
{
    deliver_short_lived_message(state, plain_settings());
}

static void a_short_ttl_with_groups_and_fair_keys(void **state)
{
    struct queue_settings s = plain_settings();
    s.message_group = s.fair_key = slice_str("g");
    deliver_short_lived_message(state, s);
}

static void a_long_ttl_waits_until_shortly_before_its_end(void **state)
{
    struct queue_settings s = plain_settings();
    s.message_ttl_ms = LONG_TTL_MS;
    struct bench *b = with_small_window(state, s, false);
    counts(b, QUEUE, BURST - 1, 1);
    restart(b);
    pass(b, b->machine.ops->deadline_ms(b->machine.self) - b->now_ms + 1000);
    counts(b, QUEUE, 0, BURST);
}

static void a_large_message_of_a_group_or_fair_key_waits_for_its_window(void **state)
{
    struct bench *b = *state;
    for (unsigned id = 1; id <= 3; id++) {
        struct queue_settings s = plain_settings();
        if (id & 1) s.message_group = slice_str("g");
        if (id & 2) s.fair_key = slice_str("g");
        command_window_encode(begin(b, id), (struct command_window){1});
        end(b, id);
        configure_at(b, 1, id, s);
        attach(b, id, id, 1, 0);
        for (int i = 0; i < 2; i++) publish_message(b, 0, id, (struct message){"large", "g"});
        counts(b, id, 2, 0);
        command_window_encode(begin(b, id), (struct command_window){1000});
        end(b, id);
        counts(b, id, 0, 2);
    }
}

static void a_port_limits_consumers_without_prefetch_until_it_closes(void **state)
{
    struct bench *b = *state;
    command_state_limit_encode(begin(b, 3), LIMIT, (struct slice){0});
    end(b, 3);
    configure_at(b, 1, QUEUE, plain_settings());
    attach(b, 1, QUEUE, 1, 0);
    attach(b, 2, QUEUE, 1, 5);
    for (int i = 0; i < BURST; i++) publish(b, QUEUE, "x");
    restart(b);
    counts(b, QUEUE, 2, LIMIT + 5);
    struct holder largest;
    assert_int_equal(queue_machine_limited_holders(b->queues, &largest), 2);
    assert_int_equal(largest.messages, 5);
    assert_string_equal(queue_machine_waiting_reason(b->queues, QUEUE), "memory");
    ack(b, 1, 1);
    counts(b, QUEUE, 1, LIMIT + 5);
    close_port(b, 3);
    assert_int_equal(queue_machine_unacked(b->queues), BURST - 1);
}

/* The group has a limit on unacknowledged messages, and the consumer's window has room for more than that. */
static void expect_deliveries_under_a_limit(void **state, uint64_t ttl_ms, struct command_attach consumer, uint64_t count)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.message_ttl_ms = (int64_t)ttl_ms;
    command_state_limit_encode(begin(b, 3), LIMIT, (struct slice){0});
    end(b, 3);
    command_window_encode(begin(b, 1), (struct command_window){(LIMIT + 2) * WINDOW_DELIVERY_BYTES});
    end(b, 1);
    configure_at(b, 1, QUEUE, s);
    consumer.queue = QUEUE;
    consumer.consumer = 1;
    attach_as(b, 1, &consumer);
    for (int i = 0; i < BURST; i++) publish(b, QUEUE, "x");
    if (ttl_ms) pass(b, ttl_ms - 1000);
    counts(b, QUEUE, BURST - count, count);
}

static void the_limit_spares_a_burst_for_automatic_acknowledgement(void **state)
{
    expect_deliveries_under_a_limit(state, 0, (struct command_attach){.flags = ATTACH_NO_ACK}, BURST);
}

static void the_limit_keeps_an_expiring_backlog_within_the_window(void **state)
{
    expect_deliveries_under_a_limit(state, LONG_TTL_MS, (struct command_attach){.flags = ATTACH_NO_ACK}, LIMIT + 2);
}

static void the_limit_does_so_whatever_the_prefetch_count(void **state)
{
    expect_deliveries_under_a_limit(state, LONG_TTL_MS, (struct command_attach){.prefetch = UINT16_MAX}, LIMIT + 2);
}

static void a_backlog_that_is_about_to_expire_is_delivered_in_steps(void **state)
{
    enum { PORTS = 6, BACKLOG = PORTS * PORT_WINDOW_MESSAGES };
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.message_ttl_ms = LONG_TTL_MS;
    b->unchecked = true;
    configure_at(b, 1, QUEUE, s);
    for (unsigned port = 1; port <= PORTS; port++) {
        command_window_encode(begin(b, port), (struct command_window){8});
        end(b, port);
        attach(b, port, QUEUE, 1, 0);
    }
    struct chunk_writer *w = begin(b, 0);
    for (int i = 0; i < BACKLOG; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"x"});
    end(b, 0);
    pass(b, LONG_TTL_MS - 1000);
    assert_in_range(stat_of(b, QUEUE).unacked, PORT_WINDOW_MESSAGES, BACKLOG / 2);
    restart(b);
    for (int i = 0; i < 2; i++) pass(b, b->machine.ops->deadline_ms(b->machine.self) - b->now_ms);
    counts(b, QUEUE, 0, BACKLOG);
}

static void tiny_messages_fill_a_window_with_their_overhead(void **state)
{
    struct bench *b = *state;
    command_window_encode(begin(b, 1), (struct command_window){LIMIT * WINDOW_DELIVERY_BYTES});
    end(b, 1);
    configure_at(b, 1, QUEUE, plain_settings());
    attach(b, 1, QUEUE, 1, 0);
    for (int i = 0; i < BURST; i++) publish(b, QUEUE, "x");
    restart(b);
    counts(b, QUEUE, BURST - LIMIT, LIMIT);
    receipt(b, 1, 1);
    counts(b, QUEUE, BURST - LIMIT - 1, LIMIT + 1);
}

static void the_limit_spares_a_high_prefetch_count(void **state)
{
    struct bench *b = *state;
    command_state_limit_encode(begin(b, 3), 1, (struct slice){0});
    end(b, 3);
    configure_at(b, 1, QUEUE, plain_settings());
    attach(b, 1, QUEUE, 1, UINT16_MAX);
    for (int i = 0; i < BURST; i++) publish(b, QUEUE, "x");
    counts(b, QUEUE, 0, BURST);
}

static void a_strict_limit_covers_prefetch_counts_and_gets(void **state)
{
    struct bench *b = *state;
    command_state_limit_encode(begin(b, 3), 2 | LIMIT_ALL_CLIENTS, (struct slice){0});
    end(b, 3);
    configure_at(b, 1, QUEUE, plain_settings());
    attach(b, 1, QUEUE, 1, UINT16_MAX);
    for (int i = 0; i < BURST; i++) publish(b, QUEUE, "x");
    restart(b);
    for (int i = 0; i < 3; i++) get(b, 2, QUEUE);
    counts(b, QUEUE, BURST - 4, 4);
    command_state_limit_encode(begin(b, 3), state_flag(STATE_HALVES), (struct slice){0});
    end(b, 3);
    counts(b, QUEUE, 0, BURST);
    restart(b);
    assert_true(queue_machine_limits_vhost(b->queues, STATE_HALVES, slice_str("any")));
    close_port(b, 3);
    assert_false(queue_machine_limits_vhost(b->queues, STATE_HALVES, slice_str("any")));
}

static void hold_new_messages_behind_retries(struct bench *b, struct queue_settings s)
{
    enum { OTHER = 2, RETRIES = 16, DELAY_MS = 1000 };
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = s.delayed_retry_max_ms = DELAY_MS;
    configure_at(b, 1, QUEUE, s);
    attach(b, 1, QUEUE, 1, 1);
    for (int i = 0; i < RETRIES + 3; i++)
        publish_message(b, 0, QUEUE, (struct message){"x", (char[]){(char)('a' + i), 0}});
    requeue(b, 1, 1);
    pass(b, DELAY_MS / 2);
    for (uint64_t dseq = 2; dseq <= RETRIES; dseq++) requeue(b, 1, dseq);
    command_state_limit_encode(begin(b, 3), 1, (struct slice){0});
    end(b, 3);
    requeue(b, 1, RETRIES + 1);
    restart(b);
    get(b, 2, QUEUE);
    counts(b, QUEUE, 2, 0);
    assert_int_equal(queue_machine_retries(b->queues), RETRIES + 1);

    configure_at(b, 1, OTHER, s);
    attach(b, 2, OTHER, 1, 1);
    publish(b, OTHER, "x");
    counts(b, OTHER, 0, 1);

    pass(b, (DELAY_MS / 2) + 1);
    counts(b, QUEUE, 2, 1);
    ack(b, 1, RETRIES + 2);
    counts(b, QUEUE, 2, 0);
    close_port(b, 3);
    ack(b, 1, RETRIES + 3);
    counts(b, QUEUE, 0, 1);
    remove_queue(b, QUEUE, 0);
    assert_int_equal(queue_machine_retries(b->queues), 0);
}

static void a_queue_with_many_retries_only_redelivers(void **state)
{
    hold_new_messages_behind_retries(*state, plain_settings());
}

static void many_retries_with_message_groups(void **state)
{
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    hold_new_messages_behind_retries(*state, s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(the_excess_is_delivered_instead_of_dropped),
        BENCH_TEST(deliveries_make_room_instead_of_a_refusal),
        BENCH_TEST(a_client_that_does_not_read_gets_nothing),
        BENCH_TEST(a_short_ttl_behind_other_messages),
        BENCH_TEST(a_short_ttl_with_groups_and_fair_keys),
        BENCH_TEST(a_long_ttl_waits_until_shortly_before_its_end),
        BENCH_TEST(a_large_message_of_a_group_or_fair_key_waits_for_its_window),
        BENCH_TEST(a_port_limits_consumers_without_prefetch_until_it_closes),
        BENCH_TEST(the_limit_spares_a_burst_for_automatic_acknowledgement),
        BENCH_TEST(the_limit_keeps_an_expiring_backlog_within_the_window),
        BENCH_TEST(the_limit_does_so_whatever_the_prefetch_count),
        BENCH_TEST(a_backlog_that_is_about_to_expire_is_delivered_in_steps),
        BENCH_TEST(tiny_messages_fill_a_window_with_their_overhead),
        BENCH_TEST(the_limit_spares_a_high_prefetch_count),
        BENCH_TEST(a_strict_limit_covers_prefetch_counts_and_gets),
        BENCH_TEST(a_queue_with_many_retries_only_redelivers),
        BENCH_TEST(many_retries_with_message_groups),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
