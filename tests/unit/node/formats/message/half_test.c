/* What headers say of half messages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/formats/message/half.h"

static void an_id_may_be_text_or_a_number(void **state)
{
    (void)state;
    struct buf headers = {0};
    struct amqp_half half;
    amqp_table_put_integer(&headers, "x-half-message", 17);
    amqp_table_put_string(&headers, "x-half-check-queue", slice_str("check"));
    amqp_table_put_string(&headers, "x-half-checks", slice_str("3"));
    assert_null(amqp_half_read(buf_slice(&headers), &half));
    assert_int_equal(half.verb, AMQP_HALF_KEEP);
    assert_true(slice_is(amqp_half_id(&half), "17"));
    assert_true(slice_is(half.terms.check_queue, "check"));
    assert_int_equal(half.terms.checks, 3);
    assert_int_equal(half.terms.check_after_ms, -1);
    buf_clear(&headers);
    amqp_table_put_string(&headers, "x-half-commit", slice_str("17"));
    assert_null(amqp_half_read(buf_slice(&headers), &half));
    assert_int_equal(half.verb, AMQP_HALF_COMMIT);
    assert_true(slice_is(amqp_half_id(&half), "17"));
    buf_close(&headers);
}

static void a_question_that_is_published_again_is_no_half_message(void **state)
{
    (void)state;
    struct buf headers = {0};
    struct amqp_half half;
    amqp_table_put_string(&headers, "x-half-question", slice_str("17"));
    assert_null(amqp_half_read(buf_slice(&headers), &half));
    assert_int_equal(half.verb, AMQP_HALF_NONE);
    buf_close(&headers);
}

static void what_says_nothing_sound_is_named(void **state)
{
    (void)state;
    static const struct {
        const char *key, *text;
    } wrong[] = {{"x-half-message", ""},         {"x-half-wait", ""},       {"x-half-check-after", "99"},
                 {"x-half-check-after", "soon"}, {"x-half-checks", "1001"}, {"x-half-check-queue", ""}};
    struct buf headers = {0};
    struct amqp_half half;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        buf_clear(&headers);
        amqp_table_put_string(&headers, wrong[i].key, slice_str(wrong[i].text));
        assert_string_equal(amqp_half_read(buf_slice(&headers), &half), wrong[i].key);
    }
    buf_clear(&headers);
    amqp_table_put_string(&headers, "x-half-commit", slice_str("a"));
    amqp_table_put_string(&headers, "x-half-rollback", slice_str("a"));
    assert_string_equal(amqp_half_read(buf_slice(&headers), &half), "x-half-rollback");
    buf_close(&headers);
}

static void what_a_message_leaves_open_others_may_say(void **state)
{
    (void)state;
    struct amqp_half_terms own, others;
    amqp_half_terms_init(&own);
    amqp_half_terms_init(&others);
    own.checks = 1;
    others.checks = 2;
    others.check_after_ms = 200;
    others.dead_letter_exchange = slice_str("");
    amqp_half_terms_fill(&own, &others);
    assert_int_equal(own.checks, 1);
    assert_int_equal(own.check_after_ms, 200);
    assert_non_null(own.dead_letter_exchange.data);
    assert_null(own.check_queue.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_id_may_be_text_or_a_number),
        cmocka_unit_test(a_question_that_is_published_again_is_no_half_message),
        cmocka_unit_test(what_says_nothing_sound_is_named),
        cmocka_unit_test(what_a_message_leaves_open_others_may_say),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
