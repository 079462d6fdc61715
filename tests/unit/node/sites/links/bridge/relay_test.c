/* From confirms to acks. The tests of shovels cover refusals and failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/sites/links/bridge/relay.h"
#include "tests/unit/node/sites/links/client/pair.h"

/* A source that has delivered `count` messages on channel 1. */
static void open_source(struct pair *p, unsigned count)
{
    pair_open(p);
    harness_queue(&p->broker, "q");
    struct amqp_method m = amqp_method_of(AMQP_BASIC_CONSUME);
    m.basic_consume.queue = slice_str("q");
    client_send(p->client, 1, &m, 0);
    pair_pump(p);
    for (unsigned i = 0; i < count; i++) harness_deliver(&p->broker, 1, 1, 1, "x");
    pair_pump(p);
    p->broker.log_read = p->broker.log.size;
}

/* The pair's client is the destination too: its channel 2 publishes with confirms that the test answers. */
static void open_relay(struct relay *r, struct pair *p, unsigned count)
{
    struct amqp_method m = amqp_method_of(AMQP_CONFIRM_SELECT);
    open_source(p, count);
    client_channel_open(p->client, 2, 0);
    client_send(p->client, 2, &m, 0);
    pair_pump(p);
    p->broker.log_read = p->broker.log.size;
    relay_init(r, RELAY_ON_CONFIRM, 1000);
}

static void forward(struct relay *r, struct pair *p, uint64_t first_tag, uint64_t last_tag, uint64_t now_ms)
{
    struct amqp_method m = method_publish("", "q", false);
    for (uint64_t tag = first_tag; tag <= last_tag; tag++)
        relay_hold(r, (struct delivery){.tag = tag},
                   held_message_create(&m.basic_publish, slice_of("\0\0", 2), slice_str("x")));
    relay_send(r, p->client, 2, now_ms);
    pair_pump(p);
    p->broker.log_read = p->broker.log.size;
}

static void settle(struct relay *r, struct pair *p)
{
    relay_settle(r, p->client, 1);
    pair_pump(p);
}

static void messages_are_acknowledged_in_order(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    open_relay(&r, &p, 4);
    forward(&r, &p, 1, 4, 1000);
    relay_confirmed(&r, 2, false, true, 1000);
    settle(&r, &p);
    asked_nothing(&p.broker);
    relay_confirmed(&r, 1, false, true, 1000);
    relay_confirmed(&r, 3, false, true, 1000);
    relay_confirmed(&r, 3, false, false, 1000); /* A second answer changes nothing. */
    settle(&r, &p);
    asked(&p.broker, "settle group=1 1..3 ack");
    asked_nothing(&p.broker);
    assert_int_equal(relay_pending(&r), 1);
    relay_confirmed(&r, 4, true, true, 1000);
    settle(&r, &p);
    asked(&p.broker, "settle group=1 4..4 ack");
    assert_int_equal(r.settled, 4);
    assert_int_equal(r.held_bytes, 0);
    relay_close(&r);
    pair_close(&p);
}

static void dropped_messages_wait_for_earlier_ones(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    open_relay(&r, &p, 4);
    relay_dropped(&r, (struct delivery){.tag = 1});
    settle(&r, &p);
    asked(&p.broker, "settle group=1 1..1 ack");
    forward(&r, &p, 2, 2, 1000);
    relay_dropped(&r, (struct delivery){.tag = 3});
    relay_dropped(&r, (struct delivery){.tag = 4});
    settle(&r, &p);
    asked_nothing(&p.broker);
    relay_confirmed(&r, 1, false, true, 1000);
    settle(&r, &p);
    asked(&p.broker, "settle group=1 2..4 ack");
    assert_int_equal(r.settled, 1);
    relay_close(&r);
    pair_close(&p);
}

static void on_publish_does_not_wait(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    open_relay(&r, &p, 2);
    r.mode = RELAY_ON_PUBLISH;
    forward(&r, &p, 1, 2, 1000);
    settle(&r, &p);
    asked(&p.broker, "settle group=1 1..2 ack");
    assert_int_equal(relay_pending(&r), 0);
    relay_close(&r);
    pair_close(&p);
}

static void silence_of_the_destination_is_a_stall(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    open_relay(&r, &p, 1);
    assert_false(relay_check_stall(&r, p.client, 1000000));
    forward(&r, &p, 1, 1, 1000000);
    client_set_transmitted(p.client, 96); /* a minute of heartbeats */
    assert_false(relay_check_stall(&r, p.client, 1000000 + RELAY_STALL_MS - 1));
    assert_true(relay_check_stall(&r, p.client, 1000000 + RELAY_STALL_MS));
    /* The next attempt gets twice the time, so that even progress that nobody sees ends with a confirm. */
    assert_false(relay_check_stall(&r, p.client, 1000000 + 2 * RELAY_STALL_MS - 1));
    assert_true(relay_check_stall(&r, p.client, 1000000 + 2 * RELAY_STALL_MS));
    relay_close(&r);
    pair_close(&p);
}

static void bytes_that_move_are_progress(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    uint64_t now_ms = 1000;
    open_relay(&r, &p, 1);
    forward(&r, &p, 1, 1, now_ms);
    for (uint64_t bytes = 1000; bytes < 1000000; bytes += 1000) { /* 200 bytes a second for more than an hour */
        now_ms += 5000;
        client_set_transmitted(p.client, bytes);
        assert_false(relay_check_stall(&r, p.client, now_ms));
    }
    assert_true(relay_check_stall(&r, p.client, now_ms + RELAY_STALL_MS));
    relay_close(&r);
    pair_close(&p);
}

static void the_rings_grow_in_the_middle(void **state)
{
    (void)state;
    struct pair p;
    struct relay r;
    open_relay(&r, &p, 300);
    forward(&r, &p, 1, 40, 1000);
    relay_confirmed(&r, 30, true, true, 1000);
    settle(&r, &p);
    asked(&p.broker, "settle group=1 1..30 ack");
    forward(&r, &p, 41, 300, 1000);
    relay_confirmed(&r, 300, true, true, 1000);
    settle(&r, &p);
    asked(&p.broker, "settle group=1 31..300 ack");
    relay_close(&r);
    pair_close(&p);
}

static void blocked_links_divide_one_budget(void **state)
{
    enum { LINKS = 10 };
    struct relay relays[LINKS];
    struct relay_budget budget = {.bytes_max = 1 << 20};
    struct amqp_method m = method_publish("", "q", false);
    (void)state;
    for (struct relay *r = relays; r < relays + LINKS; r++) {
        relay_init(r, RELAY_ON_CONFIRM, 1000);
        relay_charge(r, &budget);
    }
    for (struct relay *r = relays; r < relays + LINKS; r++) {
        for (relay_charge(r, &budget); !relay_is_full(r); relay_charge(r, &budget))
            relay_hold(r, (struct delivery){.tag = r->next},
                       held_message_create(&m.basic_publish, slice_of("\0\0", 2), slice_str("x")));
        assert_true(r->held_bytes >= budget.bytes_max / 2 / LINKS);
    }
    assert_true(budget.bytes <= budget.bytes_max);
    for (struct relay *r = relays; r < relays + LINKS; r++) relay_close(r);
    assert_int_equal(budget.bytes + budget.relays, 0);
}

static void refused_links_look_ahead_only_within_the_budget(void **state)
{
    struct relay r;
    struct relay_budget budget = {.bytes_max = 64};
    struct amqp_method m = method_publish("", "q", false);
    (void)state;
    relay_init(&r, RELAY_ON_CONFIRM, 1000);
    relay_hold(&r, (struct delivery){.tag = 1},
               held_message_create(&m.basic_publish, slice_of("\0\0", 2), slice_str("x")));
    relay_failed(&r);
    relay_charge(&r, &budget);
    assert_false(relay_is_full(&r));
    budget.bytes += budget.bytes_max; /* of other links */
    assert_true(relay_is_full(&r));
    relay_close(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(messages_are_acknowledged_in_order),
        cmocka_unit_test(dropped_messages_wait_for_earlier_ones),
        cmocka_unit_test(on_publish_does_not_wait),
        cmocka_unit_test(silence_of_the_destination_is_a_stall),
        cmocka_unit_test(bytes_that_move_are_progress),
        cmocka_unit_test(the_rings_grow_in_the_middle),
        cmocka_unit_test(blocked_links_divide_one_budget),
        cmocka_unit_test(refused_links_look_ahead_only_within_the_budget),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
