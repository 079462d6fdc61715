/* A queue that an operator has paused. */
#include "tests/unit/node/queue/machine/bench.h"

static void pause(struct bench *b, bool deliveries, bool publishes)
{
    struct queue_settings s = plain_settings();
    s.deliveries_paused = deliveries;
    s.publishes_paused = publishes;
    configure(b, 1, s);
}

static void nobody_gets_a_message_until_it_goes_on(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    attach(b, 1, 1, 1, 0);
    pause(b, true, false);
    publish(b, 1, "a");
    publish(b, 1, "b");
    hears(b, "");
    get(b, 2, 1);
    hears(b, "2:empty");
    assert_int_equal(stat_of(b, 1).deliveries_paused, 1);
    pause(b, false, false);
    hears(b, "1:deliver c1 #1 a; 1:deliver c1 #2 b; 0:ok 0 1");
}

static void what_a_consumer_holds_it_may_settle(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    publish(b, 1, "b");
    attach(b, 1, 1, 1, 0);
    pause(b, true, false);
    ack(b, 1, 1);
    requeue(b, 1, 2);
    hears(b, "");
    counts(b, 1, 1, 0);
    pause(b, false, false);
    hears(b, "1:deliver c1 #3 b again; 0:ok 0 1");
}

static void an_operator_may_look_into_it(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    pause(b, true, false);
    publish(b, 1, "a");
    command_get_encode(begin(b, 1), 1, GET_PAUSED);
    end(b, 1);
    hears(b, "1:deliver c0 #1 a; 1:ok 0 0");
}

static void clients_are_refused_and_dead_letters_of_others_come_in(void **state)
{
    struct bench *b = *state;
    uint64_t queue = 1;
    declare(b, 1);
    pause(b, false, true);
    publish(b, 1, "a");
    hears(b, "0:refused 3");
    counts(b, 1, 0, 0);
    chunk_writer_begin(&b->writer, port_id_of_group(7), 0, 0);
    put_message(&b->writer, &queue, 1, (struct message){.body = "dead"});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    counts(b, 1, 1, 0);
}

static void messages_expire_and_the_queue_does_not(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.expires_ms = 100;
    s.message_ttl_ms = 50;
    s.deliveries_paused = true;
    configure(b, 1, s);
    publish(b, 1, "a");
    pass(b, 1000);
    hears(b, "");
    counts(b, 1, 0, 0);
    s.deliveries_paused = false;
    configure(b, 1, s);
    pass(b, 99);
    hears(b, "");
    pass(b, 1);
    hears(b, "unused q1");
}

static void a_restored_one_is_still_paused(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    pause(b, true, true);
    publish(b, 1, "a");
    restart(b);
    assert_int_equal(stat_of(b, 1).deliveries_paused, 1);
    assert_int_equal(stat_of(b, 1).publishes_paused, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(nobody_gets_a_message_until_it_goes_on),
        BENCH_TEST(what_a_consumer_holds_it_may_settle),
        BENCH_TEST(an_operator_may_look_into_it),
        BENCH_TEST(clients_are_refused_and_dead_letters_of_others_come_in),
        BENCH_TEST(messages_expire_and_the_queue_does_not),
        BENCH_TEST(a_restored_one_is_still_paused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
