/* The argument of message groups, and the outcomes of half messages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/message/properties.h"
#include "router/members.h"
#include "tests/unit/node/protocols/amqp/session/harness.h"

static void publish_half(struct harness *h, const char *exchange, const char *header)
{
    struct buf headers = {0}, properties = {0};
    amqp_table_put_string(&headers, header, slice_str("order 1"));
    amqp_properties_encode(&properties,
                           &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(&headers)});
    say_publish_bytes(h, 1, exchange, "q", true, buf_slice(&properties), slice_str("x"));
    buf_close(&headers);
    buf_close(&properties);
}

static void open_confirming(struct harness *h)
{
    harness_open(h);
    harness_set_level(h, LEVEL_NOW);
    harness_queue(h, "q");
    say_empty(h, 1, AMQP_CONFIRM_SELECT);
    hears(h, "1 confirm.select-ok");
}

static void a_half_message_that_times_out_is_not_nacked(void **state)
{
    (void)state;
    static const char *const headers[] = {"x-half-message", "x-half-commit", "x-half-rollback", "x-half-wait"};
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        struct harness h;
        open_confirming(&h);
        publish_half(&h, "", headers[i]);
        session_tick(h.session, h.now_ms + h.settings.publish_timeout_ms);
        session_turn_end(h.session, h.now_ms + h.settings.publish_timeout_ms);
        assert_non_null(strstr(harness_line(&h), "0 connection.close reply_code=541"));
        hears_nothing(&h);
        harness_close(&h);
    }
}

static void a_commit_that_the_group_refuses_is_nacked(void **state)
{
    (void)state;
    struct harness h;
    open_confirming(&h);
    publish_half(&h, "", "x-half-commit");
    session_confirm(h.session, 1, 1, false);
    session_turn_end(h.session, h.now_ms);
    hears(&h, "1 basic.nack delivery_tag=1 multiple=false requeue=false");
    harness_close(&h);
}

static void a_returned_half_message_is_kept_nowhere(void **state)
{
    (void)state;
    struct harness h;
    struct topology_result result;
    open_confirming(&h);
    harness_apply(&h,
                  &(struct topology_command){.type = TOPOLOGY_EXCHANGE_DECLARE,
                                             .vhost = slice_str("/"),
                                             .name = slice_str("history"),
                                             .kind = slice_str("x-recent-history")},
                  &result);
    publish_half(&h, "history", "x-half-message");
    assert_non_null(strstr(harness_line(&h), "basic.return"));
    asked_nothing(&h);
    harness_close(&h);
}

static void a_message_for_a_store_waits_for_a_current_topology(void **state)
{
    (void)state;
    static const char *const cases[][2] = {{"", "x-half-message"}, {"", "x-half-commit"}, {"history", "plain"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct harness h;
        struct topology_result result;
        struct topology_command c = {.type = TOPOLOGY_EXCHANGE_DECLARE,
                                     .vhost = slice_str("/"),
                                     .name = slice_str("history"),
                                     .kind = slice_str("x-recent-history")};
        open_confirming(&h);
        harness_apply(&h, &c, &result);
        c = (struct topology_command){
            .type = TOPOLOGY_BIND, .vhost = c.vhost, .name = slice_str("q"), .source = c.name};
        harness_apply(&h, &c, &result);
        h.stale = h.slow = true;
        publish_half(&h, cases[i][0], cases[i][1]);
        asked(&h, "refresh");
        asked_nothing(&h);
        harness_reply(&h, &(struct backend_reply){0});
        assert_non_null(strstr(harness_asked(&h), "keep kind="));
        harness_close(&h);
    }
}

static const char *declare_grouped(struct harness *h, const char *type)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    amqp_table_put_string(&arguments, "x-message-group", slice_str("customer"));
    amqp_table_put_string(&arguments, "x-queue-type", slice_str(type));
    m.queue_declare =
        (struct amqp_queue_declare){.queue = slice_str("q"), .durable = true, .arguments = buf_slice(&arguments)};
    say(h, 1, &m);
    buf_close(&arguments);
    return harness_line(h);
}

static void message_groups_are_refused_where_they_have_no_effect(void **state)
{
    (void)state;
    struct harness h;
    harness_open(&h);
    harness_set_level(&h, LEVEL_NOW);
    assert_non_null(strstr(declare_grouped(&h, "quorum"), "queue.declare-ok"));
    harness_close(&h);
    harness_open(&h);
    harness_set_level(&h, LEVEL_NOW);
    assert_non_null(strstr(declare_grouped(&h, "stream"), "invalid arg 'x-message-group'"));
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_half_message_that_times_out_is_not_nacked),
        cmocka_unit_test(a_commit_that_the_group_refuses_is_nacked),
        cmocka_unit_test(a_returned_half_message_is_kept_nowhere),
        cmocka_unit_test(a_message_for_a_store_waits_for_a_current_topology),
        cmocka_unit_test(message_groups_are_refused_where_they_have_no_effect),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
