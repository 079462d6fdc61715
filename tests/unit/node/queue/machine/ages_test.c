/* The ages of a queue's messages. machine_property_test.c compares them with its model too, in the format of old releases. */
#include "node/queue/machine/ages.h"

#include "base/random.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/holders.h"
#include "node/queue/machine/queues/timeline.h"
#include "tests/unit/node/queue/machine/bench.h"

static struct queue_ages ages_of(struct bench *b)
{
    return queue_machine_ages(b->queues, 1, b->now_ms);
}

static void assert_ages(struct bench *b, uint64_t ready_ms, uint64_t unacked_ms)
{
    assert_int_equal(ages_of(b).ready_ms, ready_ms);
    assert_int_equal(ages_of(b).unacked_ms, unacked_ms);
}

static void an_age_survives_deliveries_requeues_and_restarts(void **state)
{
    struct bench *b = *state;
    struct queue_settings settings = plain_settings();
    settings.max_priority = 5;
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    configure(b, 1, settings);
    assert_ages(b, 0, 0);
    publish(b, 1, "low");
    pass(b, 300);
    publish_message(b, 0, 1, (struct message){.body = "high", .priority = 5});
    pass(b, 200);
    assert_int_equal(ages_of(b).wait_ms, AGE_UNKNOWN);
    get(b, 1, 1);
    assert_ages(b, 500, 200);
    assert_int_equal(ages_of(b).wait_ms, 200);
    pass(b, 100);
    requeue(b, 1, 1);
    get(b, 1, 1);
    assert_int_equal(stat_of(b, 1).counts.first_deliveries, 1);
    assert_int_equal(stat_of(b, 1).counts.waited_ms, 200);
    restart(b);
    assert_ages(b, 600, 300);
    assert_int_equal(ages_of(b).highest_delivery_count, 1);
    ack(b, 1, 2);
    assert_ages(b, 600, 0);
    assert_int_equal(ages_of(b).highest_delivery_count, 0);
}

static void messages_of_an_older_release_age_from_the_upgrade(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "old");
    restart(b);
    assert_ages(b, AGE_UNKNOWN, 0);
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    pass(b, 30);
    publish(b, 1, "new");
    pass(b, 70);
    restart(b);
    assert_ages(b, 100, 0);
    get(b, 1, 1);
    assert_ages(b, 70, 100);
}

static void a_backlog_that_is_paged_out_keeps_its_ages(void **state)
{
    enum { MESSAGES = 20000, STEP_MS = 7 };
    struct bench *b = *state;
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    b->unchecked = true;
    declare(b, 1);
    uint64_t first_ms = b->now_ms;
    for (unsigned i = 0; i < MESSAGES; i++, b->now_ms += STEP_MS) publish(b, 1, "m");
    restart(b);
    for (uint64_t i = 0; i < MESSAGES; i++) {
        uint64_t age_ms = b->now_ms - (first_ms + i * STEP_MS);
        assert_in_range(ages_of(b).ready_ms, age_ms, age_ms + age_ms / AGE_PRECISION);
        get(b, 1, 1);
        assert_in_range(ages_of(b).unacked_ms, age_ms, age_ms + age_ms / AGE_PRECISION);
        ack(b, 1, i + 1);
    }
    assert_ages(b, 0, 0);
}

static void a_consumer_has_the_time_of_its_last_settlement(void **state)
{
    struct bench *b = *state;
    struct holder_list list = {0};
    declare(b, 1);
    publish(b, 1, "a");
    publish(b, 1, "b");
    attach(b, 1, 1, 7, 2);
    pass(b, 50);
    ack(b, 1, 2);
    queue_machine_holders(b->queues, 1, &list);
    assert_int_equal(list.items[0].oldest_ms, b->now_ms - 50);
    assert_int_equal(list.items[0].settled_ms, b->now_ms);
    mem_free(list.items);
}

static void publish_stamped(struct bench *b, uint8_t timestamp)
{
    const uint8_t properties[] = {0, 0x40, 0, 0, 0, 0, 0, 0, 0, timestamp};
    struct content content = {.routing_key = slice_str("key"), .properties = slice_of(properties, sizeof properties)};
    command_enqueue_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, &(uint64_t){1}, 1, &content);
    end(b, 0);
}

static void the_head_timestamp_lasts_until_the_ack(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 1), 0);
    publish_stamped(b, 11);
    publish_stamped(b, 12);
    get(b, 1, 1);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 1), 11);
    restart(b);
    queue_machine_head_timestamp(b->queues, 1);
    bench_run_reads(b);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 1), 11);
    ack(b, 1, 1);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 1), 12);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 2), 0);
}

static void a_head_that_is_paged_out_has_its_timestamp(void **state)
{
    enum { MESSAGES = 20000, TAKEN = 8192 /* whole pages, and more than a checkpoint leaves in memory */ };
    struct bench *b = *state;
    b->unchecked = true;
    declare(b, 1);
    for (unsigned i = 0; i < MESSAGES; i++) publish_stamped(b, i == TAKEN ? 11 : 12);
    restart(b);
    for (uint64_t i = 0; i < TAKEN; i++) {
        get(b, 1, 1);
        ack(b, 1, i + 1);
    }
    queue_machine_head_timestamp(b->queues, 1);
    bench_run_reads(b);
    assert_int_equal(queue_machine_head_timestamp(b->queues, 1), 11);
}

/* Each byte of an encoding gets each value. Whatever is accepted must bear lookups and further marks. */
static void a_damaged_timeline_is_refused_or_harmless(void **state)
{
    enum { END = 300 };
    const uint8_t valid[] = {3, 1, 9, 0x81, 1, 0x90, 3, 7, 1};
    uint8_t bytes[sizeof valid];
    (void)state;
    for (unsigned change = 0; change < sizeof valid << 8; change++) {
        struct timeline t = {0};
        memcpy(bytes, valid, sizeof valid);
        bytes[change >> 8] = (uint8_t)change;
        struct reader r = reader_of(slice_of(bytes, sizeof bytes));
        timeline_decode(&t, &r, END, 0);
        for (uint64_t number = END; !r.failed && number < END + 10; number++) {
            timeline_add(&t, (struct time_mark){number, number}, 0);
            assert_int_equal(timeline_age_ms(&t, number, number + 1), 1);
        }
        timeline_clear(&t);
    }
}

/* The second timeline belongs to a group whose elapsed time is younger than the messages. */
static void a_day_of_arrivals_needs_few_marks_and_can_move(void **state)
{
    enum { MESSAGES = 200000, MARKS_MAX = 1000, OTHER_NOW_MS = 5 };
    static uint64_t arrived_ms[MESSAGES];
    struct random random = {1};
    struct timeline t = {0}, moved = {0};
    struct buf encoded = {0};
    uint64_t now_ms = 0;
    (void)state;
    for (uint64_t i = 0; i < MESSAGES; i++) {
        arrived_ms[i] = now_ms += 1 + random_below(&random, i < MESSAGES / 2 ? 1728 : 1);
        timeline_add(&t, (struct time_mark){i, now_ms}, 0);
    }
    timeline_thin(&t, 0, now_ms);
    assert_in_range(t.count, 1, MARKS_MAX);
    timeline_encode(&t, &encoded);
    struct reader r = reader_of(buf_slice(&encoded));
    timeline_decode(&moved, &r, MESSAGES, OTHER_NOW_MS - (int64_t)now_ms);
    assert_false(r.failed);
    for (uint64_t i = 0; i < MESSAGES; i++) {
        uint64_t age_ms = now_ms - arrived_ms[i];
        assert_in_range(timeline_age_ms(&moved, i, OTHER_NOW_MS), age_ms, age_ms + age_ms / AGE_PRECISION);
    }
    timeline_clear(&t);
    timeline_clear(&moved);
    buf_close(&encoded);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(an_age_survives_deliveries_requeues_and_restarts),
        BENCH_TEST(messages_of_an_older_release_age_from_the_upgrade),
        BENCH_TEST(a_backlog_that_is_paged_out_keeps_its_ages),
        BENCH_TEST(a_consumer_has_the_time_of_its_last_settlement),
        BENCH_TEST(the_head_timestamp_lasts_until_the_ack),
        BENCH_TEST(a_head_that_is_paged_out_has_its_timestamp),
        cmocka_unit_test(a_damaged_timeline_is_refused_or_harmless),
        cmocka_unit_test(a_day_of_arrivals_needs_few_marks_and_can_move),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
