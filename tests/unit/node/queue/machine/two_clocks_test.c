/* Queues and streams under a wall clock that steps, and after an outage. */
#include "node/queue/machine/clock.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/topology_sync.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, STREAM = 2, MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

/* Applies an entry after `ms`, and continues from the machine's time as a leader does. */
static void run_for(struct bench *b, uint64_t ms)
{
    b->wall.ms += ms;
    pass(b, ms);
    b->wall.after_outage = false;
    b->now_ms = b->machine.ops->time_ms(b->machine.self);
}

static void step_clock(struct bench *b, int64_t ms)
{
    b->wall.ms += (uint64_t)ms;
    run_for(b, 0);
}

/* All replicas stop, and the wall clock shows `ms` more when they are back. */
static void outage(struct bench *b, int64_t ms)
{
    restart(b);
    b->wall.after_outage = true;
    step_clock(b, ms);
}

static void append(struct bench *b)
{
    static const uint8_t entry[] = {0, 0, 0, 1, 'x'};
    command_append_encode(begin(b, 1), &(struct command_append){.queue = STREAM, .entries = {entry, sizeof entry}});
    end(b, 1);
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
}

static uint64_t last_stamp_ms(struct bench *b)
{
    struct queue_log_ends ends;
    assert_true(queue_machine_log_ends(b->queues, STREAM, &ends));
    return ends.last_ms;
}

/* A queue and a stream that keep their messages for ten minutes, with one message each. */
static int set_up(void **state)
{
    struct bench *b = *state = bench_create();
    struct queue_settings queue = plain_settings(), stream = plain_settings();
    machine_upgrade(b->queues, MACHINE_VERSION_ACCOUNTING);
    b->wall.ms = UINT64_C(1700000000000);
    run_for(b, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    queue.message_ttl_ms = stream.log_age_ms = 10L * MINUTE_MS;
    stream.is_log = true;
    stream.log_run_bytes = QUEUE_NO_LIMIT;
    configure(b, QUEUE, queue);
    configure(b, STREAM, stream);
    publish(b, QUEUE, "old");
    append(b);
    return 0;
}

static void both_hold(struct bench *b, uint64_t messages)
{
    counts(b, QUEUE, messages, 0);
    assert_int_equal(stat_of(b, STREAM).log_messages, messages);
}

static void a_clock_that_is_ahead_after_an_outage_deletes_nothing(void **state)
{
    struct bench *b = *state;
    outage(b, 2L * HOUR_MS);
    run_for(b, 10000);
    step_clock(b, -2L * HOUR_MS);
    run_for(b, MINUTE_MS);
    run_for(b, 8L * MINUTE_MS);
    both_hold(b, 1);
    run_for(b, MINUTE_MS);
    both_hold(b, 0);
}

static void downtime_expires_only_what_is_older_than_the_outage(void **state)
{
    struct bench *b = *state;
    outage(b, HOUR_MS);
    publish(b, QUEUE, "new");
    append(b);
    both_hold(b, 2);
    restart(b);
    assert_int_equal(b->machine.ops->deadline_ms(b->machine.self), b->now_ms + CLOCK_CONFIRM_LONG_MS);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    both_hold(b, 1);
    run_for(b, 10L * MINUTE_MS - CLOCK_CONFIRM_LONG_MS - 1);
    both_hold(b, 1);
    run_for(b, 1);
    both_hold(b, 0);
}

static void a_stream_does_not_keep_longer_what_came_while_the_clock_was_ahead(void **state)
{
    struct bench *b = *state;
    outage(b, HOUR_MS);
    append(b);
    step_clock(b, -HOUR_MS);
    run_for(b, CLOCK_CONFIRM_SHORT_MS);
    run_for(b, 10L * MINUTE_MS);
    assert_int_equal(stat_of(b, STREAM).log_messages, 0);
}

static void stream_timestamps_follow_the_wall_clock(void **state)
{
    struct bench *b = *state;
    uint64_t offset, ms;
    step_clock(b, HOUR_MS);
    append(b);
    assert_int_equal(last_stamp_ms(b), b->wall.ms);
    assert_true(queue_machine_seek(b->queues, STREAM, LOG_TIME, b->wall.ms + 1, &offset, &ms));
    assert_int_equal(offset, 2);

    step_clock(b, -HOUR_MS);
    append(b);
    restart(b);
    assert_int_equal(last_stamp_ms(b), b->wall.ms);
    assert_int_equal(stat_of(b, STREAM).log_runs, 2); /* Timestamps never fall within a run, ... */

    step_clock(b, -ENTRY_CLOCK_STEP_MS);
    append(b);
    assert_int_equal(last_stamp_ms(b), b->wall.ms + ENTRY_CLOCK_STEP_MS); /* ... not even by a little. */
    assert_int_equal(stat_of(b, STREAM).log_runs, 2);
}

/* Returns how many messages the queue had when it was reported as unused. */
static void append_copy(struct bench *b, uint64_t stamp_ms)
{
    static const uint8_t entry[] = {0, 0, 0, 1, 'x'};
    struct command_append copy = {
        .queue = STREAM, .flags = APPEND_STAMPED, .stamp_ms = stamp_ms, .entries = {entry, sizeof entry}};
    command_append_encode(begin(b, 1), &copy);
    end(b, 1);
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
}

static void a_copied_batch_keeps_its_timestamp_as_far_as_the_order_allows(void **state)
{
    struct bench *b = *state;
    step_clock(b, HOUR_MS);
    uint64_t stamp_ms = b->wall.ms - HOUR_MS / 2;
    append_copy(b, stamp_ms);
    restart(b);
    assert_int_equal(last_stamp_ms(b), stamp_ms);
    append_copy(b, 1);
    assert_int_equal(last_stamp_ms(b), stamp_ms);
    append_copy(b, UINT64_MAX);
    assert_int_equal(last_stamp_ms(b), b->wall.ms);
}

static uint64_t messages_at_end_of_lease(struct bench *b, uint64_t queue)
{
    for (uint64_t ms = 0; ms < 3L * HOUR_MS; ms += 1000) {
        run_for(b, 1000);
        for (size_t i = 0; i < b->effects.count; i++)
            if (b->effects.items[i].type == EFFECT_QUEUE_UNUSED) return stat_of(b, queue).ready;
    }
    fail_msg("the queue never expires");
    return 0;
}

static void a_lease_outlasts_a_shorter_ttl_that_starts_after_an_outage(void **state)
{
    enum { DELAY_QUEUE = 3 };
    struct bench *b = *state;
    struct queue_settings delay = plain_settings();
    delay.message_ttl_ms = 30000;
    delay.expires_ms = 40000;
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .repair = true});
    end_system(b);
    outage(b, 2L * HOUR_MS);
    configure(b, DELAY_QUEUE, delay);
    publish(b, DELAY_QUEUE, "waits");
    restart(b);
    step_clock(b, -2L * HOUR_MS);
    assert_int_equal(messages_at_end_of_lease(b, DELAY_QUEUE), 0);
}

/* Returns true if the queue stores a message with this key, which is remembered for `ttl_ms`. */
static bool accepts_key(struct bench *b, const char *key, uint64_t ttl_ms)
{
    uint64_t queue = QUEUE, before = stat_of(b, QUEUE).ready;
    struct enqueue_marks marks = {
        .key = slice_str(key), .window = slice_str("x"), .windowed = 1, .window_size = 10, .window_ttl_ms = ttl_ms};
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str("m")};
    command_enqueue_marked_encode(begin(b, 1), 0, 0, 0, UINT64_MAX, &queue, 1, &marks, &content);
    end(b, 1);
    return stat_of(b, QUEUE).ready > before;
}

static void a_key_that_expired_in_an_outage_drops_nothing(void **state)
{
    struct bench *b = *state;
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .repair = true});
    end_system(b);
    assert_true(accepts_key(b, "short", 3000));
    assert_true(accepts_key(b, "minute", MINUTE_MS));
    assert_true(accepts_key(b, "untouched", MINUTE_MS));
    assert_true(accepts_key(b, "long", 3L * HOUR_MS));
    outage(b, 2L * HOUR_MS);
    assert_true(accepts_key(b, "short", 3000));
    assert_true(accepts_key(b, "minute", MINUTE_MS));
    restart(b);
    assert_false(accepts_key(b, "short", 3000));
    assert_false(accepts_key(b, "minute", MINUTE_MS));
    assert_false(accepts_key(b, "long", 3L * HOUR_MS));
    step_clock(b, -2L * HOUR_MS); /* The clock was wrong. */
    assert_false(accepts_key(b, "untouched", MINUTE_MS));
    run_for(b, 3000);
    assert_true(accepts_key(b, "short", 3000));
}

enum { KEYED = 9 };

static bool stores_key(struct bench *b, const char *key, uint64_t ttl_ms)
{
    uint64_t before = stat_of(b, KEYED).ready;
    struct enqueue_marks marks = {.key = slice_str(key)};
    struct content content = {.properties = slice_of("\0\0", 2)};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, ttl_ms, &(uint64_t){KEYED}, 1, &marks, &content);
    end(b, 0);
    return stat_of(b, KEYED).ready > before;
}

static void declare_keyed(struct bench *b)
{
    struct queue_settings s = plain_settings();
    s.deduplicates = true;
    reach_version_1(b);
    configure(b, KEYED, s);
}

static void a_message_that_expired_in_an_outage_holds_no_key(void **state)
{
    struct bench *b = *state;
    declare_keyed(b);
    assert_true(stores_key(b, "unacked", MINUTE_MS));
    get(b, 1, KEYED);
    assert_true(stores_key(b, "expired", MINUTE_MS));
    assert_true(stores_key(b, "lasting", 2L * HOUR_MS));
    outage(b, HOUR_MS);
    assert_false(stores_key(b, "lasting", MINUTE_MS));
    assert_true(stores_key(b, "unacked", MINUTE_MS));
    assert_true(stores_key(b, "expired", MINUTE_MS));
    assert_false(stores_key(b, "expired", MINUTE_MS));
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    counts(b, KEYED, 3, 1);
    assert_false(stores_key(b, "expired", MINUTE_MS)); /* The old message has not taken the key with it. */
}

static void only_a_later_outage_frees_a_key(void **state)
{
    struct bench *b = *state;
    declare_keyed(b);
    outage(b, HOUR_MS);
    assert_true(stores_key(b, "short", 1000));
    restart(b);
    assert_false(stores_key(b, "short", 1000));
    outage(b, HOUR_MS);
    assert_true(stores_key(b, "short", 1000));
}

static void an_expired_message_of_a_suspended_queue_holds_no_key(void **state)
{
    struct bench *b = *state;
    declare_keyed(b);
    assert_true(stores_key(b, "key", 1000));
    b->term++;
    run_for(b, 999);
    assert_false(stores_key(b, "key", 1000));
    run_for(b, 1);
    assert_true(stores_key(b, "key", 1000));
}

static void downtime_grants_no_burst(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.delivery_rate = RATE_PERIOD_MS / MINUTE_MS;
    s.delivery_burst = 3;
    configure(b, QUEUE, s);
    for (int i = 0; i < 9; i++) publish(b, QUEUE, "m");
    attach(b, 1, QUEUE, 1, 0);
    outage(b, HOUR_MS);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    counts(b, QUEUE, 7, 3);
    run_for(b, MINUTE_MS - CLOCK_CONFIRM_LONG_MS);
    counts(b, QUEUE, 6, 4);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, bench_tear_down)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(downtime_grants_no_burst, set_up, bench_tear_down),
        cmocka_unit_test_setup_teardown(a_message_that_expired_in_an_outage_holds_no_key, set_up, bench_tear_down),
        cmocka_unit_test_setup_teardown(only_a_later_outage_frees_a_key, set_up, bench_tear_down),
        cmocka_unit_test_setup_teardown(an_expired_message_of_a_suspended_queue_holds_no_key, set_up, bench_tear_down),
        TEST(a_clock_that_is_ahead_after_an_outage_deletes_nothing),
        TEST(downtime_expires_only_what_is_older_than_the_outage),
        TEST(a_stream_does_not_keep_longer_what_came_while_the_clock_was_ahead),
        TEST(stream_timestamps_follow_the_wall_clock),
        TEST(a_copied_batch_keeps_its_timestamp_as_far_as_the_order_allows),
        TEST(a_lease_outlasts_a_shorter_ttl_that_starts_after_an_outage),
        TEST(a_key_that_expired_in_an_outage_drops_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
