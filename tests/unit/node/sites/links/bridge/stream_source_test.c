/* Where a link resumes in a stream. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/message/table.h"
#include "node/sites/links/bridge/stream_source.h"

static void check_resumed_interval(uint64_t waited_ms, const char *expected)
{
    struct buf arguments = {0}, resumed = {0};
    struct stream_source source;
    struct amqp_value start;
    amqp_table_put_string(&arguments, "x-stream-offset", slice_str("10s"));
    stream_source_init(&source, buf_slice(&arguments));
    source.began_ms = 5000;
    stream_source_put_arguments(&source, &resumed, buf_slice(&arguments), 5000 + waited_ms);
    assert_true(amqp_table_find(buf_slice(&resumed), "x-stream-offset", &start));
    assert_true(slice_is(start.bytes, expected));
    buf_close(&arguments);
    buf_close(&resumed);
}

static void an_interval_never_begins_later_than_at_first(void **state)
{
    (void)state;
    check_resumed_interval(0, "10s");
    check_resumed_interval(2000, "12s");
    check_resumed_interval(2001, "13s");
    check_resumed_interval(2999, "13s");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_interval_never_begins_later_than_at_first)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
