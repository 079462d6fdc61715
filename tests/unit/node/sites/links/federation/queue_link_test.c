#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/sites/links/federation/queue_link.h"
#include "router/json.h"
#include "tests/unit/node/sites/links/bridge/two_brokers.h"

struct scene {
    struct two_brokers two;
    struct queue_link *link;
    struct bridge *bridge;
};

static void turn(void *self, uint64_t now_ms)
{
    queue_link_turn(self, now_ms);
}

static void want(struct scene *s, uint32_t capacity)
{
    queue_link_report(s->link, (struct demand_report){.capacity = capacity});
}

static void open_scene(struct scene *s, const char *upstream)
{
    struct federated f;
    struct err err;
    struct queue_record q = {.id = 1, .group = 1, .vhost = slice_str("/"), .name = slice_str("jobs"), .durable = true};
    json_t *value = json_of(slice_str(upstream), &err);
    char *text = federated_queue_text(&q, "south", "up", value);
    if (federated_read(&f, text, &err)) fail_msg("%s", err.text);
    free(text);
    json_decref(value);
    two_init(&s->two);
    harness_queue(&s->two.brokers[BRIDGE_DEST], "jobs");
    s->link = queue_link_create(&f, &two_host, &s->two, s->two.now_ms);
    s->bridge = s->two.bridge = queue_link_bridge(s->link);
    s->two.turn = turn;
    s->two.turn_self = s->link;
}

static void close_scene(struct scene *s)
{
    queue_link_destroy(s->link);
    two_close(&s->two);
}

#define SIMPLE "{\"uri\":\"amqp://guest:guest@north\"}"
#define ATTACH "attach consumer=1 flags=0 prefetch=1000 priority=-1 tag=federation-link-up"

static void it_consumes_only_while_messages_are_wanted(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    two_pump(&s.two);
    assert_string_equal(bridge_state_name(s.bridge), "running");
    assert_non_null(topology_queue(s.two.brokers[BRIDGE_SOURCE].topology, slice_str("/"), slice_str("jobs")));
    assert_false(two_asked(&s.two, BRIDGE_SOURCE, ATTACH));
    want(&s, DEMAND_UNLIMITED);
    two_pump(&s.two);
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, ATTACH));
    assert_true(queue_link_is_consuming(s.link));
    want(&s, DEMAND_UNLIMITED);
    want(&s, 0);
    two_pump(&s.two);
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, "detach consumer=1"));
    assert_false(queue_link_is_consuming(s.link));
    close_scene(&s);
}

static void messages_go_to_the_queue_of_the_same_name(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    want(&s, DEMAND_UNLIMITED);
    two_pump(&s.two);
    two_forget(&s.two);
    two_deliver(&s.two, "work");
    assert_true(two_asked(&s.two, BRIDGE_DEST,
                          "publish queues=1 exchange= key=jobs flags=1 priority=0 ttl=-1 tag=1 body=work"));
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, "settle group=1 1..1 ack"));
    close_scene(&s);
}

static void it_consumes_again_after_a_failure(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    want(&s, DEMAND_UNLIMITED);
    two_pump(&s.two);
    two_cut(&s.two, BRIDGE_SOURCE);
    assert_false(queue_link_is_consuming(s.link));
    two_forget(&s.two);
    two_wait(&s.two, 5000);
    assert_true(queue_link_is_consuming(s.link));
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, ATTACH));
    close_scene(&s);
}

static void another_queue_may_be_the_upstream(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s,
               "{\"uri\":\"amqp://guest:guest@north\",\"queue\":\"their.jobs\",\"consumer-tag\":\"us\",\"ack-mode\":"
               "\"no-ack\"}");
    want(&s, DEMAND_UNLIMITED);
    two_pump(&s.two);
    assert_non_null(topology_queue(s.two.brokers[BRIDGE_SOURCE].topology, slice_str("/"), slice_str("their.jobs")));
    /* 2: without acks */
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, "attach consumer=1 flags=2 prefetch=0 priority=-1 tag=us"));
    close_scene(&s);
}

static void an_upstream_queue_with_other_arguments_is_used_as_it_is(void **state)
{
    (void)state;
    struct scene s;
    struct topology_result result;
    struct buf arguments = {0};
    open_scene(&s, SIMPLE);
    amqp_table_put_integer(&arguments, "x-max-length", 5);
    struct topology_command c = {.type = TOPOLOGY_QUEUE_DECLARE,
                                 .vhost = slice_str("/"),
                                 .name = slice_str("jobs"),
                                 .arguments = buf_slice(&arguments)};
    harness_apply(&s.two.brokers[BRIDGE_SOURCE], &c, &result);
    assert_int_equal(result.reply_code, 0);
    want(&s, DEMAND_UNLIMITED);
    two_pump(&s.two);
    assert_true(two_asked(&s.two, BRIDGE_SOURCE, ATTACH));
    buf_close(&arguments);
    close_scene(&s);
}

static void it_stops_once_it_has_what_the_consumers_can_take(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    want(&s, 2);
    two_pump(&s.two);
    assert_true(
        two_asked(&s.two, BRIDGE_SOURCE, "attach consumer=1 flags=0 prefetch=2 priority=-1 tag=federation-link-up"));
    two_deliver(&s.two, "one");
    assert_true(queue_link_is_consuming(s.link));
    two_deliver(&s.two, "two");
    assert_false(queue_link_is_consuming(s.link)); /* before any report shows them */
    queue_link_report(s.link, (struct demand_report){.capacity = 0, .enqueued = 2});
    two_wait(&s.two, 1000);
    assert_false(queue_link_is_consuming(s.link));
    queue_link_report(s.link, (struct demand_report){.capacity = 1, .enqueued = 2});
    two_pump(&s.two);
    assert_true(queue_link_is_consuming(s.link));
    close_scene(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_consumes_only_while_messages_are_wanted),
        cmocka_unit_test(messages_go_to_the_queue_of_the_same_name),
        cmocka_unit_test(it_consumes_again_after_a_failure),
        cmocka_unit_test(an_upstream_queue_with_other_arguments_is_used_as_it_is),
        cmocka_unit_test(it_stops_once_it_has_what_the_consumers_can_take),
        cmocka_unit_test(another_queue_may_be_the_upstream),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
