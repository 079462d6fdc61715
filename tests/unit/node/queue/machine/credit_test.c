/* Link credit: limits, drain, and the flag of a single active consumer. */
#include "node/queue/machine/credit.h"

#include "node/queue/machine/core/compat.h"
#include "tests/unit/node/queue/machine/bench.h"

static void attach_link(struct bench *b, unsigned port, int32_t priority)
{
    attach_as(b, port,
              &(struct command_attach){.queue = 1, .consumer = 1, .flags = ATTACH_CREDIT, .priority = priority});
}

static void grant(struct bench *b, unsigned port, uint32_t request, uint64_t limit, bool drain)
{
    command_credit_encode(begin(b, port), &(struct command_credit){1, request, limit, drain});
    end(b, port);
}

static void hello(struct bench *b, unsigned port, uint64_t in_hand)
{
    effects_clear(&b->effects);
    queue_machine_hello(b->queues, bench_port(port), true, in_hand, &b->effects);
}

static void a_consumer_gets_what_it_has_credit_for_and_acks_add_none(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    publish(b, 1, "b");
    publish(b, 1, "c");
    attach_link(b, 1, 0);
    hears(b, "1:ok 0 0");
    grant(b, 1, 1, 2, false);
    hears(b, "1:deliver c1 #1 a; 1:deliver c1 #2 b; 1:credit c1 request 1 delivered 2 available 1");
    settle(b, 1, SETTLE_ACK, 1, 2);
    hears(b, "");
    grant(b, 1, 2, 2, false);
    hears(b, "1:credit c1 request 2 delivered 2 available 1");
    grant(b, 1, 3, 4, false);
    hears(b, "1:deliver c1 #3 c; 1:credit c1 request 3 delivered 3 available 0");
    grant(b, 1, 4, 1, false); /* It takes back more than is left. */
    publish(b, 1, "d");
    hears(b, "");
}

static void a_consumer_without_credit_holds_nothing_back(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    attach_link(b, 1, 10);
    attach(b, 2, 1, 1, 0);
    publish(b, 1, "a");
    hears(b, "2:deliver c1 #1 a");
    grant(b, 1, 1, 1, false);
    publish(b, 1, "b");
    hears(b, "1:deliver c1 #1 b");
    publish(b, 1, "c");
    hears(b, "2:deliver c1 #2 c");
}

static void a_drain_delivers_what_is_ready_and_gives_up_the_rest(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    attach_link(b, 1, 0);
    grant(b, 1, 7, 10, true);
    hears(b, "1:deliver c1 #1 a; 1:credit c1 request 7 delivered 1 available 0");
    publish(b, 1, "b");
    hears(b, "");
}

static void a_drain_waits_for_the_window_of_its_port_also_over_a_restart(void **state)
{
    struct bench *b = *state;
    uint64_t queue = 1;
    declare(b, 1);
    struct chunk_writer *w = begin(b, 0);
    for (unsigned i = 0; i <= PORT_WINDOW_MESSAGES; i++) put_message(w, &queue, 1, (struct message){.body = "m"});
    end(b, 0);
    attach_link(b, 1, 0);
    grant(b, 1, 1, UINT32_MAX, true);
    for (size_t i = 0; i < b->effects.count; i++) assert_int_not_equal(b->effects.items[i].type, EFFECT_CREDIT);
    counts(b, 1, 1, PORT_WINDOW_MESSAGES);
    restart(b);
    receipt(b, 1, PORT_WINDOW_MESSAGES);
    assert_int_equal(b->effects.items[0].type, EFFECT_DELIVER);
    assert_int_equal(b->effects.items[1].type, EFFECT_CREDIT);
    assert_int_equal(b->effects.items[1].number, 1);
    assert_int_equal(b->effects.items[1].credit.delivered, PORT_WINDOW_MESSAGES + 1);
    assert_int_equal(b->effects.items[1].dseq, PORT_WINDOW_MESSAGES + 1);
}

static void a_new_leader_keeps_the_credit_and_repeats_the_answer_after_the_deliveries(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    attach_link(b, 1, 0);
    grant(b, 1, 5, 2, false);
    restart(b);
    hello(b, 1, 0);
    hears(b, "1:deliver c1 #1 a; 1:ok 0 0; 1:credit c1 request 5 delivered 1 available 0");
    publish(b, 1, "b");
    hears(b, "1:deliver c1 #2 b");
    publish(b, 1, "c");
    hears(b, "");
}

/* Otherwise the port would wait for that delivery, and take nothing that comes after it. */
static void a_lost_delivery_from_a_deleted_queue_is_told_as_settled(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    declare(b, 2);
    publish(b, 2, "a");
    get(b, 1, 2);
    remove_queue(b, 2, 0);
    attach_link(b, 1, 0);
    hello(b, 1, 0);
    hears(b, "1:settled to #1 but what comes to #0; 1:ok 0 0; 1:credit c1 request 0 delivered 0 available 0");
}

static void consumers_are_told_when_they_become_active_and_when_they_stop(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.single_active_consumer = true;
    configure(b, 1, s);
    attach_link(b, 1, 0);
    hears(b, "1:ok 0 0; 1:credit c1 request 0 delivered 0 available 0 active");
    attach_link(b, 2, 0);
    hears(b, "2:ok 0 0; 2:credit c1 request 0 delivered 0 available 0 waiting");
    publish(b, 1, "a");
    grant(b, 2, 1, 5, true);
    hears(b, "2:credit c1 request 1 delivered 0 available 1 waiting");
    detach(b, 1, 1);
    hears(b, "1:ok 0 0; 2:credit c1 request 1 delivered 0 available 1 active");
    attach(b, 3, 1, 1, 0);
    hears(b, "3:ok 0 0");
    attach_as(b, 3, &(struct command_attach){.queue = 1, .consumer = 2, .priority = 5});
    hears(b, "3:ok 0 0; 2:credit c1 request 1 delivered 0 available 1 waiting; 3:deliver c2 #1 a");
}

static void only_a_consumer_with_credit_is_told_the_time_left(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish_message(b, 0, 1, (struct message){.body = "a", .ttl_ms = 500});
    publish_message(b, 0, 1, (struct message){.body = "b", .ttl_ms = 500});
    attach_link(b, 1, 0);
    pass(b, 200);
    grant(b, 1, 1, 1, false);
    assert_int_equal(b->effects.items[0].code, DELIVER_EXPIRES);
    assert_int_equal(b->effects.items[0].deliver.expires_in_ms, 300);
    attach(b, 2, 1, 1, 0);
    assert_int_equal(b->effects.items[1].type, EFFECT_DELIVER);
    assert_int_equal(b->effects.items[1].code, 0);
}

static void credit_for_another_kind_of_consumer_is_ignored(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    grant(b, 1, 1, 1, true);
    hears(b, "");
    attach(b, 1, 1, 1, 0);
    grant(b, 1, 2, 0, true);
    publish(b, 1, "a");
    hears(b, "1:deliver c1 #1 a");
}

static void attach_exclusively(struct bench *b, unsigned port, int32_t priority)
{
    attach_as(b, port, &(struct command_attach){.queue = 1, .consumer = 1, .flags = ATTACH_SINGLE_ACTIVE, .priority = priority});
}

static void consumers_that_ask_to_be_alone_take_turns_before_the_others(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    attach_exclusively(b, 2, 0);
    hears(b, "2:invalid");
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    attach_link(b, 1, INT32_MAX);
    grant(b, 1, 1, 10, false);
    publish(b, 1, "a");
    attach_exclusively(b, 2, -1);
    hears(b, "2:ok 0 0; 1:credit c1 request 1 delivered 1 available 0 waiting");
    attach_exclusively(b, 3, -1);
    publish(b, 1, "b");
    hears(b, "2:deliver c1 #1 b");
    restart(b);
    publish(b, 1, "c");
    hears(b, "2:deliver c1 #2 c");
    attach_exclusively(b, 4, 0);
    publish(b, 1, "d");
    hears(b, "");
    settle(b, 2, SETTLE_ACK, 1, 2);
    hears(b, "4:deliver c1 #1 d");
    detach(b, 2, 1);
    close_port(b, 4);
    assert_non_null(strstr(bench_line(b), "3:deliver c1 #1 d again"));
    detach(b, 3, 1);
    hears(b, "3:ok 0 0; 1:credit c1 request 1 delivered 1 available 0");
    publish(b, 1, "e");
    hears(b, "1:deliver c1 #2 e");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_consumer_gets_what_it_has_credit_for_and_acks_add_none),
        BENCH_TEST(a_consumer_without_credit_holds_nothing_back),
        BENCH_TEST(a_drain_delivers_what_is_ready_and_gives_up_the_rest),
        BENCH_TEST(a_drain_waits_for_the_window_of_its_port_also_over_a_restart),
        BENCH_TEST(a_new_leader_keeps_the_credit_and_repeats_the_answer_after_the_deliveries),
        BENCH_TEST(a_lost_delivery_from_a_deleted_queue_is_told_as_settled),
        BENCH_TEST(consumers_are_told_when_they_become_active_and_when_they_stop),
        BENCH_TEST(only_a_consumer_with_credit_is_told_the_time_left),
        BENCH_TEST(credit_for_another_kind_of_consumer_is_ignored),
        BENCH_TEST(consumers_that_ask_to_be_alone_take_turns_before_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
