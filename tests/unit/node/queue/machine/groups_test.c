/* Message groups: one value, one consumer at a time, in order. */
#include <time.h>

#include "node/queue/machine/lookahead_limit.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/queues/groups.h"
#include "node/queue/machine/window.h"
#include "tests/unit/node/queue/machine/bench.h"

static struct queue_settings grouped(void)
{
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    return s;
}

/* "a1": the first message of the group a; "-1": one without the header. */
static void publish_grouped(struct bench *b, const char *names)
{
    char body[8], group[2] = {0};
    while (*names) {
        snprintf(body, sizeof body, "%.2s", names);
        group[0] = *names;
        publish_message(b, 0, 1, (struct message){.body = body, .group = *names == '-' ? NULL : group});
        names += names[2] ? 3 : 2;
    }
}

static void a_value_goes_to_who_holds_one_of_it_and_others_go_to_others(void **state)
{
    struct bench *b = *state;
    configure(b, 1, grouped());
    attach(b, 1, 1, 1, 1);
    publish_grouped(b, "a1");
    hears(b, "1:deliver c1 #1 a1");
    attach(b, 2, 1, 1, 0);
    publish_grouped(b, "a2 a3");
    hears(b, "");
    publish_grouped(b, "b1");
    hears(b, "2:deliver c1 #1 b1");
    publish_grouped(b, "b2");
    hears(b, "2:deliver c1 #2 b2");
    publish_grouped(b, "-1");
    hears(b, "2:deliver c1 #3 -1");
    ack(b, 1, 1);
    counts(b, 1, 0, 5); /* the group was free: whoever has it now has both */
}

static void a_consumer_that_leaves_hands_over_what_it_had_first(void **state)
{
    struct bench *b = *state;
    configure(b, 1, grouped());
    attach(b, 1, 1, 1, 2);
    publish_grouped(b, "a1 a2 a3 a4");
    attach(b, 2, 1, 1, 0);
    hears(b, "2:ok 0 0");
    close_port(b, 1);
    hears(b, "2:deliver c1 #1 a1 again; 2:deliver c1 #2 a2 again; 2:deliver c1 #3 a3; 2:deliver c1 #4 a4");
}

static void what_a_cancelled_consumer_holds_comes_before_the_rest(void **state)
{
    struct bench *b = *state;
    configure(b, 1, grouped());
    attach(b, 1, 1, 1, 1);
    publish_grouped(b, "a1 a2");
    attach(b, 2, 1, 1, 0);
    detach(b, 1, 1);
    hears(b, "1:ok 0 0");
    requeue(b, 1, 1);
    hears(b, "2:deliver c1 #1 a1 again; 2:deliver c1 #2 a2");
}

static void a_message_that_waits_for_its_next_try_is_not_overtaken(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = grouped();
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 100;
    configure(b, 1, s);
    attach(b, 1, 1, 1, 1);
    publish_grouped(b, "a1 a2 b1");
    requeue(b, 1, 1);
    hears(b, "1:deliver c1 #2 b1");
    ack(b, 1, 2);
    hears(b, "");
    pass(b, 100);
    hears(b, "1:deliver c1 #3 a1 again");
    ack(b, 1, 3);
    hears(b, "1:deliver c1 #4 a2");
}

static void gets_of_one_channel_hold_a_value_together(void **state)
{
    struct bench *b = *state;
    configure(b, 1, grouped());
    publish_grouped(b, "a1 a2 b1");
    get(b, 1, 1);
    hears(b, "1:deliver c0 #1 a1; 1:ok 2 0");
    get(b, 2, 1);
    hears(b, "2:deliver c0 #1 b1; 2:ok 1 0");
    get(b, 2, 1);
    hears(b, "2:empty");
    get(b, 1, 1);
    hears(b, "1:deliver c0 #2 a2; 1:ok 0 0");
}

static void the_highest_priority_of_a_value_goes_first(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = grouped();
    s.max_priority = 5;
    configure(b, 1, s);
    attach(b, 1, 1, 1, 1);
    publish_grouped(b, "a1 a2");
    publish_message(b, 0, 1, (struct message){.body = "a3", .group = "a", .priority = 3});
    ack(b, 1, 1);
    hears(b, "1:deliver c1 #2 a3");
    ack(b, 1, 2);
    hears(b, "1:deliver c1 #3 a2");
}

static void groups_come_with_a_policy_for_the_messages_after_it(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish_grouped(b, "a1 a2");
    attach(b, 1, 1, 1, 1);
    configure(b, 1, grouped());
    publish_grouped(b, "a3 a4");
    attach(b, 2, 1, 1, 2);
    hears(b, "2:ok 0 0; 2:deliver c1 #1 a2; 2:deliver c1 #2 a3");
    attach(b, 3, 1, 1, 1);
    hears(b, "3:ok 0 0"); /* a4 waits for a3 */
    configure(b, 1, plain_settings());
    hears(b, "3:deliver c1 #1 a4; 0:ok 0 3");
}

static void a_restored_queue_knows_who_holds_what(void **state)
{
    struct bench *b = *state;
    configure(b, 1, grouped());
    attach(b, 1, 1, 1, 1);
    publish_grouped(b, "a1 a2 a3");
    attach(b, 2, 1, 1, 0);
    publish_grouped(b, "b1");
    restart(b);
    publish_grouped(b, "a4 b2");
    hears(b, "2:deliver c1 #2 b2");
    ack(b, 1, 1);
    counts(b, 1, 0, 5); /* all of a, and b1 and b2 */
}

static void values_of_any_type_hold_together(void **state)
{
    (void)state;
    static const uint8_t byte[] = {0x20, 0, 0, 0, 0, 4, 1, 'g', 'b', 7},
                         word[] = {0x20, 0, 0, 0, 0, 7, 1, 'g', 'I', 0, 0, 0, 7},
                         nothing[] = {0x20, 0, 0, 0, 0, 3, 1, 'g', 'V'}, cut[] = {0x20, 0, 0, 0, 0, 9, 1, 'g'},
                         typed[] = {0xa0, 0, 4, 't', 'e', 'x', 't', 0, 0, 0, 4, 1, 'g', 'b', 7};
    struct slice header = slice_str("g");
    uint64_t seven = group_key(header, slice_of(byte, sizeof byte));
    assert_int_not_equal(seven, 0);
    assert_int_equal(group_key(header, slice_of(word, sizeof word)), seven);
    assert_int_equal(group_key(header, slice_of(typed, sizeof typed)), seven);
    assert_int_equal(group_key(slice_str("h"), slice_of(byte, sizeof byte)), 0);
    assert_int_equal(group_key(header, slice_of(nothing, sizeof nothing)), 0);
    assert_int_equal(group_key(header, slice_of(cut, sizeof cut)), 0);
}

static void put_many(struct bench *b, uint64_t queue, const char *group, unsigned count)
{
    begin(b, 0);
    for (unsigned i = 0; i < count; i++)
        put_message(&b->writer, &queue, 1, (struct message){.body = "m", .group = group});
    end(b, 0);
}

/* Behind 100,000 messages of a value that is held, each of 20,000 other values is found at once: a search from the head
 * each time would take minutes. */
static void a_slow_value_costs_the_others_nothing(void **state)
{
    enum { HELD = 100000, OTHERS = 20000 };
    struct bench *b = *state;
    uint64_t queue = 1;
    configure(b, 1, grouped());
    attach(b, 1, 1, 1, 1);
    put_many(b, 1, "slow", HELD);
    attach(b, 2, 1, 1, 1);
    b->unchecked = true;
    clock_t began = clock();
    for (unsigned i = 1; i <= OTHERS; i++) {
        char group[16];
        snprintf(group, sizeof group, "%u", i);
        command_settle_encode(begin(b, 2), SETTLE_ACK, i - 1, i - 1);
        put_message(&b->writer, &queue, 1, (struct message){.body = "m", .group = group});
        end(b, 2);
        assert_int_equal(stat_of(b, 1).unacked, 2);
    }
    print_message("%.1f us each\n", (double)(clock() - began) / CLOCKS_PER_SEC * 1e6 / OTHERS);
    b->unchecked = false;
    counts(b, 1, HELD - 1, 2);
}

enum { BACKLOG = 100 * 1024, LIMITING_PORT = 7 };

/* The consumer of port 1 holds the group "busy". Its backlog is paged out, and has `others` behind every 1,024 messages. */
static void fill_busy(struct bench *b, const char *others, struct queue_settings settings)
{
    configure(b, 1, settings);
    attach(b, 1, 1, 1, 1);
    b->unchecked = true;
    for (unsigned i = 0; i < BACKLOG / 1024; i++) {
        put_many(b, 1, "busy", 1024);
        publish_grouped(b, others);
    }
    b->unchecked = false;
    checkpoint(b);
}

static void request_limit(struct bench *b, uint32_t limit)
{
    command_state_limit_encode(begin(b, LIMITING_PORT), limit, (struct slice){0});
    end(b, LIMITING_PORT);
}

static void skipped_messages_stay_out_of_memory_also_after_a_restart(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "", grouped());
    uint64_t bytes_max = stat_of(b, 1).held_bytes + BACKLOG;
    publish_grouped(b, "b1");
    attach(b, 2, 1, 1, 0);
    hears(b, "2:ok 0 0; 2:deliver c1 #1 b1");
    assert_in_range(stat_of(b, 1).held_bytes, 0, bytes_max);
    restart(b);
    publish_grouped(b, "b2");
    hears(b, "2:deliver c1 #2 b2");
    assert_in_range(stat_of(b, 1).held_bytes, 0, bytes_max);
}

static void a_restored_machine_finds_its_skipped_messages_in_steps(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "", grouped());
    attach(b, 2, 1, 1, 0);
    uint64_t bytes = queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD);
    restart(b);
    uint64_t before = digest(b);
    unsigned steps = 1;
    while (b->machine.ops->prepare(b->machine.self)) steps++;
    assert_int_equal(steps, (BACKLOG + GROUPS_INDEX_STEP - 1) / GROUPS_INDEX_STEP);
    assert_int_equal(digest(b), before);
    assert_in_range(queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD), bytes / 2, bytes);
    publish_grouped(b, "b1");
    hears(b, "2:deliver c1 #1 b1");
    ack(b, 1, 1);
    assert_true(stat_of(b, 1).ready < BACKLOG - 1);
}

static void a_checkpoint_pages_out_what_deliveries_from_the_middle_have_read(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "b1", grouped());
    uint64_t bytes_max = stat_of(b, 1).held_bytes + BACKLOG;
    attach(b, 2, 1, 1, 0);
    counts(b, 1, BACKLOG - 1, 101);
    assert_true(queue_machine_paged_in_bytes(b->queues) > 40 * BACKLOG);
    assert_true(queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD) > 40 * BACKLOG);
    settle(b, 2, SETTLE_ACK, 1, 100);
    request_limit(b, 1000); /* Pages with holes need a newer feature level. */
    checkpoint(b);
    assert_int_equal(queue_machine_paged_in_bytes(b->queues), 0);
    assert_in_range(queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD), 0, 4 * BACKLOG);
    assert_in_range(stat_of(b, 1).held_bytes, 0, bytes_max);
    restart(b);
    publish_grouped(b, "b2");
    hears(b, "2:deliver c1 #101 b2");
}

static void a_limit_spares_other_queues_and_the_search_continues_in_steps(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "", grouped());
    publish_grouped(b, "b1");
    configure(b, 2, grouped());
    attach(b, 3, 2, 1, 1);
    put_many(b, 2, "busy", 10);
    put_many(b, 2, "other", 1);
    request_limit(b, state_flag(STATE_LOOKAHEAD));
    attach(b, 2, 1, 1, 0);
    command_attach_encode(begin(b, LIMITING_PORT), &(struct command_attach){.queue = 2, .consumer = 1});
    end(b, LIMITING_PORT);
    counts(b, 2, 9, 2);
    close_port(b, LIMITING_PORT);
    counts(b, 1, BACKLOG, 1);
    restart(b);
    pass(b, 1);
    hears(b, "2:deliver c1 #1 b1");
}

static void a_get_is_not_answered_with_empty_because_of_the_step(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "", grouped());
    publish_grouped(b, "b1");
    request_limit(b, 1000); /* This raises the feature level. */
    get(b, 2, 1);
    counts(b, 1, BACKLOG - 1, 2);
}

static void a_limit_stops_the_search_and_keeps_the_order_of_priorities(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = grouped();
    s.max_priority = 1;
    configure(b, 1, s);
    attach(b, 1, 1, 1, 1);
    b->unchecked = true;
    for (unsigned i = 0; i < LOOKAHEAD_ASSURED + 1; i++)
        publish_message(b, 0, 1, (struct message){.body = "m", .group = "busy", .priority = 1});
    b->unchecked = false;
    publish_grouped(b, "b2");
    publish_message(b, 0, 1, (struct message){.body = "b1", .group = "b", .priority = 1});
    request_limit(b, state_flag(STATE_LOOKAHEAD));
    attach(b, 2, 1, 1, 0);
    hears(b, "2:ok 0 0");
    restart(b);
    pass(b, 5000);
    hears(b, "");
    close_port(b, LIMITING_PORT);
    hears(b, "2:deliver c1 #1 b1; 2:deliver c1 #2 b2");
}

/* `consumer` wants the 100 messages of "b", each of which keeps another page in memory. */
static void expect_steps_and_limit(struct bench *b, const struct command_attach *consumer, uint64_t unacked_max)
{
    request_limit(b, state_flag(STATE_LOOKAHEAD));
    attach_as(b, 2, consumer);
    pass(b, 5000);
    uint64_t unacked = stat_of(b, 1).unacked;
    assert_in_range(unacked, 1, LOOKAHEAD_UNACKED_ASSURED + 2);
    restart(b);
    close_port(b, LIMITING_PORT);
    assert_in_range(stat_of(b, 1).unacked, unacked + 1, unacked + 40);
    for (unsigned i = 0; i < 20; i++) pass(b, 1);
    assert_int_equal(stat_of(b, 1).unacked, unacked_max);
}

static void deliveries_from_the_middle_come_in_steps_and_stop_at_a_limit(void **state)
{
    fill_busy(*state, "b1", grouped());
    expect_steps_and_limit(*state, &(struct command_attach){.queue = 1, .consumer = 1}, 101);
}

static void fair_keys_have_the_same_bounds(void **state)
{
    struct queue_settings s = plain_settings();
    s.fair_key = slice_str("g");
    fill_busy(*state, "b1", s);
    expect_steps_and_limit(*state, &(struct command_attach){.queue = 1, .consumer = 1, .prefetch = 200}, 201);
}

static void selectors_have_the_same_bounds(void **state)
{
    struct command_attach consumer = {.queue = 1, .consumer = 1, .prefetch = 1, .selector = slice_str("g = 'b'")};
    request_limit(*state, 1000); /* This raises the feature level. */
    declare(*state, 1);
    attach_as(*state, 3, &consumer); /* Its selection notes the matches as they arrive. */
    fill_busy(*state, "b1", plain_settings());
    consumer.prefetch = 0;
    expect_steps_and_limit(*state, &consumer, 101);
}

static void a_purge_frees_the_places_of_a_group_that_stays_busy(void **state)
{
    struct bench *b = *state;
    fill_busy(b, "", grouped());
    attach(b, 2, 1, 1, 0);
    assert_true(queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD) > BACKLOG / 4);
    ask_queue(b, 2, COMMAND_PURGE, 1);
    assert_in_range(queue_machine_state_bytes(b->queues, STATE_LOOKAHEAD), 0, 1024);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_value_goes_to_who_holds_one_of_it_and_others_go_to_others),
        BENCH_TEST(a_consumer_that_leaves_hands_over_what_it_had_first),
        BENCH_TEST(what_a_cancelled_consumer_holds_comes_before_the_rest),
        BENCH_TEST(a_message_that_waits_for_its_next_try_is_not_overtaken),
        BENCH_TEST(gets_of_one_channel_hold_a_value_together),
        BENCH_TEST(the_highest_priority_of_a_value_goes_first),
        BENCH_TEST(groups_come_with_a_policy_for_the_messages_after_it),
        BENCH_TEST(a_restored_queue_knows_who_holds_what),
        BENCH_TEST(values_of_any_type_hold_together),
        BENCH_TEST(a_slow_value_costs_the_others_nothing),
        BENCH_TEST(skipped_messages_stay_out_of_memory_also_after_a_restart),
        BENCH_TEST(a_restored_machine_finds_its_skipped_messages_in_steps),
        BENCH_TEST(a_checkpoint_pages_out_what_deliveries_from_the_middle_have_read),
        BENCH_TEST(a_limit_spares_other_queues_and_the_search_continues_in_steps),
        BENCH_TEST(a_get_is_not_answered_with_empty_because_of_the_step),
        BENCH_TEST(a_limit_stops_the_search_and_keeps_the_order_of_priorities),
        BENCH_TEST(deliveries_from_the_middle_come_in_steps_and_stop_at_a_limit),
        BENCH_TEST(fair_keys_have_the_same_bounds),
        BENCH_TEST(selectors_have_the_same_bounds),
        BENCH_TEST(a_purge_frees_the_places_of_a_group_that_stays_busy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
