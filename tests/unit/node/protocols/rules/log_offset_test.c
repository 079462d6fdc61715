/* x-stream-offset: where a reader of a log begins. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/protocols/rules/log_offset.h"
#include "node/queue/machine/log_command.h"

static void means(const char *text, uint8_t from, uint64_t value)
{
    struct amqp_value v = {.type = 'S', .bytes = slice_str(text)};
    uint8_t is_from = 0;
    uint64_t is_value;
    if (!log_offset_parse(&v, &is_from, &is_value)) fail_msg("'%s' means nothing", text);
    assert_int_equal(is_from, from);
    assert_int_equal(is_value, value);
}

static void words_ages_and_times_are_known(void **state)
{
    (void)state;
    means("first", LOG_FIRST, 0);
    means("last", LOG_LAST, 0);
    means("next", LOG_NEXT, 0);
    means("30m", LOG_AGE, 30 * 60000);
    means("7D", LOG_AGE, 7 * 86400000L);
    means("1970-01-02", LOG_TIME, 86400000);
    means("2026-08-31T12:00:00Z", LOG_TIME, UINT64_C(1788177600000));
    means("2026-08-31T14:00:00.25+02:00", LOG_TIME, UINT64_C(1788177600250));
    means("2026-08-31 07:00-0500", LOG_TIME, UINT64_C(1788177600000));
}

static void numbers_are_offsets_and_timestamps_seconds(void **state)
{
    (void)state;
    uint8_t from;
    uint64_t value;
    struct amqp_value v = {.type = 'I', .integer = 77};
    assert_true(log_offset_parse(&v, &from, &value) && from == LOG_OFFSET && value == 77);
    v.integer = -1;
    assert_true(log_offset_parse(&v, &from, &value) && from == LOG_OFFSET && value == 0);
    v = (struct amqp_value){.type = 'T', .integer = 10};
    assert_true(log_offset_parse(&v, &from, &value) && from == LOG_TIME && value == 10000);
}

static void everything_else_is_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {"",           "foo",        "0D",          "D",           "7X",
                                        "2026-13-01", "2026-08-32", "2026-08-31T", "2026-08-31x", "2026-08-31T12:00+"};
    uint8_t from;
    uint64_t value;
    struct amqp_value v = {.type = 't', .boolean = true};
    assert_false(log_offset_parse(&v, &from, &value));
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        v = (struct amqp_value){.type = 'S', .bytes = slice_str(texts[i])};
        if (log_offset_parse(&v, &from, &value)) fail_msg("'%s' means something", texts[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_ages_and_times_are_known),
        cmocka_unit_test(numbers_are_offsets_and_timestamps_seconds),
        cmocka_unit_test(everything_else_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
