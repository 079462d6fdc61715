/* Ports of shovels and federation links. */
#include "node/queue/machine/link_port.h"
#include "tests/unit/node/queue/machine/accounting.h"

static void mark(struct bench *b, unsigned port, uint64_t link, bool ordered)
{
    command_link_encode(begin(b, port), link, ordered);
    end(b, port);
}

static void send_from(struct bench *b, unsigned port, const char *body)
{
    publish_message(b, port, 1, (struct message){.body = body});
}

static void returns_of_a_link_do_not_spend_the_delivery_limit(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.delivery_limit = 0;
    s.consumer_timeout_ms = 50;
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 1000;
    configure(b, 1, s);
    publish(b, 1, "a");
    mark(b, 1, 7, false);
    attach(b, 1, 1, 1, 0);
    pass(b, 100);
    hears(b, "");
    requeue(b, 1, 1);
    hears(b, "1:deliver c1 #2 a again");
    detach(b, 1, 1);
    restart(b);
    lose_port(b, 1);
    counts(b, 1, 1, 0);
    attach(b, 2, 1, 1, 0);
    close_port(b, 2); /* An application's return still counts. */
    counts(b, 1, 0, 0);
}

static void a_link_takes_over_from_its_previous_connection(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.auto_delete = true;
    configure(b, 1, s);
    mark(b, 1, 7, false);
    attach(b, 1, 1, 1, 1);
    publish(b, 1, "a");
    publish(b, 1, "b");
    mark(b, 2, 7, false);
    attach(b, 2, 1, 1, 1);
    hears(b, "2:ok 0 0; 1:cancelled c1; 2:deliver c1 #1 a again");
    ack(b, 1, 1); /* too late */
    counts(b, 1, 1, 1);
    mark(b, 3, 8, false);
    attach(b, 3, 1, 1, 1); /* Another link shares the queue. */
    hears(b, "3:ok 0 0; 3:deliver c1 #1 b");
}

static void nothing_overtakes_a_refused_message(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.max_length = 1;
    s.overflow = OVERFLOW_REJECT_PUBLISH_DLX;
    s.has_dead_letter_exchange = true;
    s.dead_letter_exchange = slice_str("dead");
    configure(b, 1, s);
    mark(b, 1, 7, true);
    send_from(b, 1, "a");
    send_from(b, 1, "b");
    hears(b, "1:refused 3"); /* It is not dead-lettered, because it comes again. */
    get(b, 2, 1);
    restart(b);
    send_from(b, 1, "c");
    hears(b, "1:refused 4");
    mark(b, 1, 7, true);
    send_from(b, 1, "b");
    hears(b, "");
    counts(b, 1, 1, 1);
}

/* Port 1 has a prefetch of one for two queues, and loses its message of queue 1 to port 2. */
static void take_over_from_a_full_port(struct bench *b)
{
    mark(b, 1, 7, false);
    limit(b, 1, 1);
    for (uint32_t queue = 1; queue <= 2; queue++) {
        declare(b, queue);
        attach(b, 1, queue, queue, 0);
        publish(b, queue, "a");
    }
    counts(b, 2, 1, 0);
    mark(b, 2, 7, false);
    attach(b, 2, 1, 1, 0);
}

static void a_takeover_frees_the_prefetch_of_the_previous_port(void **state)
{
    reach_version_1(*state);
    take_over_from_a_full_port(*state);
    counts(*state, 2, 0, 1);
}

static void an_old_checkpoint_with_a_missed_delivery_is_restored(void **state)
{
    struct bench *b = *state, *running = bench_create();
    b->breaks_invariants = running->breaks_invariants = true;
    take_over_from_a_full_port(b);
    take_over_from_a_full_port(running);
    counts(b, 2, 1, 0);
    restart(b);
    publish(b, 2, "b");
    publish(running, 2, "b");
    assert_int_equal(digest(b), digest(running));
    bench_destroy(running);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(returns_of_a_link_do_not_spend_the_delivery_limit),
        BENCH_TEST(a_link_takes_over_from_its_previous_connection),
        BENCH_TEST(a_takeover_frees_the_prefetch_of_the_previous_port),
        BENCH_TEST(an_old_checkpoint_with_a_missed_delivery_is_restored),
        BENCH_TEST(nothing_overtakes_a_refused_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
