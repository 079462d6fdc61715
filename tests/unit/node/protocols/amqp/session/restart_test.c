/* After a restart, nothing is granted or routed from the topology of the last checkpoint. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/node/protocols/amqp/session/harness.h"

static bool always(void *self)
{
    (void)self;
    return true;
}

static void restart(struct harness *h)
{
    h->backend.topology_predates_start = always;
    h->stale = h->slow = true;
}

static void refreshed(struct harness *h, uint16_t reply_code)
{
    h->stale = reply_code != 0;
    harness_reply(h, &(struct backend_reply){.reply_code = reply_code});
    harness_flush(h);
}

static void bind_to_fanout(struct harness *h, const char *queue)
{
    struct topology_result result;
    struct topology_command c = {
        .type = TOPOLOGY_BIND, .vhost = slice_str("/"), .name = slice_str(queue), .source = slice_str("amq.fanout")};
    harness_queue(h, queue);
    harness_apply(h, &c, &result);
}

static void a_login_waits_until_a_refresh_succeeds(void **state)
{
    (void)state;
    struct harness h;
    harness_init(&h, true);
    restart(&h);
    say_bytes(&h, "AMQP\0\0\x09\1", 8);
    buf_clear(session_output(h.session));
    say_start_ok(&h, "PLAIN", PLAIN_GUEST, true);
    hears_nothing(&h);
    refreshed(&h, AMQP_INTERNAL_ERROR);
    hears_nothing(&h);
    refreshed(&h, 0);
    assert_non_null(strstr(harness_line(&h), "connection.tune"));
    harness_close(&h);
}

static void a_publish_reaches_queues_that_were_bound_after_the_checkpoint(void **state)
{
    (void)state;
    struct harness h;
    harness_open(&h);
    bind_to_fanout(&h, "old");
    restart(&h);
    say_publish(&h, 1, "amq.fanout", "", "x");
    asked(&h, "refresh");
    asked_nothing(&h);
    bind_to_fanout(&h, "new");
    refreshed(&h, 0);
    assert_non_null(strstr(harness_asked(&h), "publish queues=2"));
    harness_close(&h);
}

static void a_failover_of_the_meta_group_stalls_no_publisher(void **state)
{
    (void)state;
    struct harness h;
    harness_open(&h);
    bind_to_fanout(&h, "old");
    h.stale = h.slow = true;
    say_publish(&h, 1, "amq.fanout", "", "x");
    assert_non_null(strstr(harness_asked(&h), "publish queues=1"));
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_login_waits_until_a_refresh_succeeds),
        cmocka_unit_test(a_publish_reaches_queues_that_were_bound_after_the_checkpoint),
        cmocka_unit_test(a_failover_of_the_meta_group_stalls_no_publisher),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
