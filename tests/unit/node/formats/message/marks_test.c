/* What in headers steers the broker: keys, producers, delays. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/formats/message/marks.h"
#include "node/formats/message/table.h"

static struct amqp_value integer(uint8_t type, int64_t n)
{
    return (struct amqp_value){.type = type, .integer = n};
}

static struct amqp_value text(const char *s)
{
    return (struct amqp_value){.type = 'S', .bytes = slice_str(s)};
}

static bool find_one(const char *header, struct amqp_value v, struct amqp_marks *m)
{
    struct buf headers = {0};
    amqp_table_put_value(&headers, slice_str(header), &v);
    bool found = amqp_marks_find(buf_slice(&headers), m);
    buf_close(&headers);
    return found;
}

static void ordinary_headers_are_none(void **state)
{
    (void)state;
    struct amqp_marks m;
    assert_false(amqp_marks_find((struct slice){0}, &m));
    assert_false(find_one("x-other", text("a"), &m));
    assert_false(find_one("delay", integer('I', 5), &m));
}

static void keys_of_equal_value_are_equal(void **state)
{
    (void)state;
    struct amqp_marks a, b;
    assert_true(find_one("x-deduplication-header", integer('b', 5), &a));
    assert_true(find_one("x-deduplication-header", integer('l', 5), &b));
    assert_true(slice_equal(amqp_mark_slice(&a.key), amqp_mark_slice(&b.key)));
    assert_true(find_one("x-deduplication-header", text("5"), &b));
    assert_false(slice_equal(amqp_mark_slice(&a.key), amqp_mark_slice(&b.key)));
    assert_true(find_one("x-deduplication-header", text(""), &b)); /* empty is a value, too */
    assert_true(find_one("x-deduplication-header", (struct amqp_value){.type = 't', .boolean = true}, &b));
    assert_false(find_one("x-deduplication-header", (struct amqp_value){.type = 'V'}, &b));
}

static void anything_can_be_a_key(void **state)
{
    (void)state;
    struct amqp_marks a, b;
    static const struct amqp_value values[] = {{.type = 'T', .integer = 5},
                                               {.type = 'D', .decimal = {1, 5}},
                                               {.type = 'F', .bytes = {(const uint8_t *)"\1ab\5", 4}},
                                               {.type = 'A', .bytes = {(const uint8_t *)"b\5", 2}}};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        assert_true(find_one("x-deduplication-header", values[i], &a));
        for (size_t j = 0; j < sizeof values / sizeof values[0]; j++) {
            assert_true(find_one("x-deduplication-header", values[j], &b));
            assert_int_equal(slice_equal(amqp_mark_slice(&a.key), amqp_mark_slice(&b.key)), i == j);
        }
    }
}

static void a_long_key_is_one_of_its_own(void **state)
{
    (void)state;
    struct amqp_marks a, b;
    char long_text[400];
    memset(long_text, 'x', sizeof long_text);
    long_text[399] = 0;
    assert_true(find_one("x-deduplication-header", text(long_text), &a));
    assert_true(find_one("x-deduplication-header", text(long_text), &b));
    assert_true(slice_equal(amqp_mark_slice(&a.key), amqp_mark_slice(&b.key)));
    long_text[398] = 'y';
    assert_true(find_one("x-deduplication-header", text(long_text), &b));
    assert_false(slice_equal(amqp_mark_slice(&a.key), amqp_mark_slice(&b.key)));
}

static void a_producer_needs_a_sequence(void **state)
{
    (void)state;
    struct amqp_marks m;
    struct buf headers = {0};
    amqp_table_put_string(&headers, "x-producer-id", slice_str("p"));
    assert_false(amqp_marks_find(buf_slice(&headers), &m));
    size_t size = headers.size;
    amqp_table_put_integer(&headers, "x-producer-sequence", -1);
    assert_false(amqp_marks_find(buf_slice(&headers), &m));
    headers.size = size;
    amqp_table_put_integer(&headers, "x-producer-sequence", 0);
    assert_true(amqp_marks_find(buf_slice(&headers), &m));
    assert_int_equal(m.sequence, 0);
    assert_int_equal(m.producer.size, 2);
    buf_close(&headers);
}

static void delays_are_positive_and_bounded(void **state)
{
    (void)state;
    struct amqp_marks m;
    assert_true(find_one("x-delay", integer('I', 5000), &m));
    assert_int_equal(m.delay_ms, 5000);
    assert_true(find_one("x-delay", (struct amqp_value){.type = 'd', .real = 7.9}, &m));
    assert_int_equal(m.delay_ms, 7);
    assert_false(find_one("x-delay", integer('I', 0), &m));
    assert_false(find_one("x-delay", integer('I', -5), &m));
    assert_true(find_one("x-delay", integer('l', INT64_C(31536000000)), &m)); /* a year */
    assert_true(m.delay_ms == UINT64_C(31536000000));
    assert_false(find_one("x-delay", (struct amqp_value){.type = 'V'}, &m));
}

static void what_cannot_be_a_delay_is_above_the_bound(void **state)
{
    (void)state;
    static const char *const texts[] = {"", "-", "soon", "5 s", "5.5", "99999999999999999999999999"};
    struct amqp_marks m;
    assert_true(find_one("x-delay", integer('l', INT64_MAX), &m));
    assert_true(m.delay_ms > AMQP_DELAY_MS_MAX);
    assert_true(find_one("x-delay", (struct amqp_value){.type = 'd', .real = 1e300}, &m));
    assert_true(m.delay_ms > AMQP_DELAY_MS_MAX);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_true(find_one("x-delay", text(texts[i]), &m));
        assert_true(m.delay_ms > AMQP_DELAY_MS_MAX);
    }
}

static void numbers_may_be_of_any_type(void **state)
{
    (void)state;
    struct amqp_marks m;
    assert_true(find_one("x-delay", text("5000"), &m));
    assert_int_equal(m.delay_ms, 5000);
    assert_true(find_one("x-delay", (struct amqp_value){.type = 'x', .bytes = slice_str("+7")}, &m));
    assert_int_equal(m.delay_ms, 7);
    assert_true(find_one("x-delay", (struct amqp_value){.type = 'D', .decimal = {1, 125}}, &m));
    assert_int_equal(m.delay_ms, 12);
    assert_false(find_one("x-delay", text("-5000"), &m));
    struct buf headers = {0};
    amqp_table_put_string(&headers, "x-producer-id", slice_str("p"));
    amqp_table_put_string(&headers, "x-producer-sequence", slice_str("12"));
    amqp_table_put_string(&headers, "x-cache-ttl", slice_str("60000"));
    assert_true(amqp_marks_find(buf_slice(&headers), &m));
    assert_int_equal(m.sequence, 12);
    assert_int_equal(m.key_ttl_ms, 60000);
    buf_close(&headers);
}

/* Returns -1 if the value is not taken as a sequence number. */
static int64_t sequence_of(struct amqp_value v)
{
    struct amqp_marks m;
    struct buf headers = {0};
    amqp_table_put_string(&headers, "x-producer-id", slice_str("p"));
    amqp_table_put_value(&headers, slice_str("x-producer-sequence"), &v);
    bool found = amqp_marks_find(buf_slice(&headers), &m);
    buf_close(&headers);
    return found ? (int64_t)m.sequence : -1;
}

static void a_sequence_is_never_rounded(void **state)
{
    (void)state;
    assert_int_equal(sequence_of(text("1766000000000000001")), INT64_C(1766000000000000001));
    assert_int_equal(sequence_of(text("9223372036854775807")), INT64_MAX);
    assert_int_equal(sequence_of(text("9223372036854775808")), -1);
    assert_int_equal(sequence_of(text("")), -1);
    assert_int_equal(sequence_of(text("-1")), -1);
    assert_int_equal(sequence_of((struct amqp_value){.type = 'd', .real = 1766000000000001}),
                     INT64_C(1766000000000001));
    assert_int_equal(sequence_of((struct amqp_value){.type = 'd', .real = 1.5}), -1);
    assert_int_equal(sequence_of((struct amqp_value){.type = 'd', .real = 1e18}), -1);
    assert_int_equal(sequence_of((struct amqp_value){.type = 'f', .real = 1e8}), -1);
    assert_int_equal(sequence_of((struct amqp_value){.type = 'D', .decimal = {1, 120}}), 12);
    assert_int_equal(sequence_of((struct amqp_value){.type = 'D', .decimal = {1, 125}}), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_headers_are_none),
        cmocka_unit_test(keys_of_equal_value_are_equal),
        cmocka_unit_test(anything_can_be_a_key),
        cmocka_unit_test(a_long_key_is_one_of_its_own),
        cmocka_unit_test(a_producer_needs_a_sequence),
        cmocka_unit_test(delays_are_positive_and_bounded),
        cmocka_unit_test(what_cannot_be_a_delay_is_above_the_bound),
        cmocka_unit_test(numbers_may_be_of_any_type),
        cmocka_unit_test(a_sequence_is_never_rounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
