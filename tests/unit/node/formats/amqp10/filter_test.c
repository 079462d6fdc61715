#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/like.h"
#include "base/mem.h"
#include "base/random.h"
#include "node/formats/amqp10/filter.h"
#include "node/formats/amqp10/sql.h"
#include "tests/unit/node/formats/amqp10/filter_match.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)
#define EACH(item, ...) for (const char *const *item = (const char *const[]){__VA_ARGS__, NULL}; *item; item++)

enum { NOW_MS = 5000, PROPERTIES = 0x173, APPLICATION_PROPERTIES = 0x174 };

static struct amqp10_message example(void)
{
    return (struct amqp10_message){
        /* The largest message-id, user-id Bob, no `to`, and a subject. */
        .properties = BYTES("\x80\xff\xff\xff\xff\xff\xff\xff\xff\xa0\3Bob\x40\xa1\7Order 1"),
        .application_properties = BYTES("\xa1\1n\x54\7"
                                        "\xa1\1t\x41"
                                        "\xa1\1z\x40"
                                        "\xa1\1r\x72\x3f\xc0\0\0"
                                        "\xa1\1s\xa1\6it's\xc3\xa9"
                                        "\xa1\4x-[]\xa1\3&_%"),
    };
}

static bool holds(const char *format, const char *condition)
{
    struct amqp10_message message = example();
    struct buf text = {0};
    struct err err;
    buf_printf(&text, "%s(%s)", format, condition);
    struct sql *sql = sql_create(buf_slice(&text), &err);
    buf_close(&text);
    if (!sql) fail_msg("%s: %s", condition, err.text);
    bool result = sql_matches(sql, &message, NOW_MS);
    sql_destroy(sql);
    return result;
}

static void conditions_are_true_false_or_unknown(void **state)
{
    (void)state;
    EACH(c, "t", "n = 7.0", "a.n != 8", "r >= 1.5 AND r <= 15.0E-1", "n / 2 = 3.5", "-n % 4 = -3",
         "1 + 2 * n - 1 - 1 = 13", "h.priority = 4", "p.message_id = 18446744073709551615",
         "p.message_id - 1 < p.message_id", "p.message_id * p.message_id * p.message_id > 1.0E57",
         "properties.user_id = 0x426F62", "p.user_id = \"Bob\"", "p.to IS NULL AND z IS NULL AND n IS NOT NULL",
         "p.subject > 'Order'", "s LIKE 'it''s_'", "s NOT LIKE 'it''s__'", "[x-[[]]] LIKE '&\\_\\%' ESCAPE '\\'",
         "n IN ('7', 3 + 4)", "n NOT IN (missing)", "UTC() - 1 = 4999", "missing OR t", "t OR t AND FALSE",
         "NOT n = 8 AND t", "n <> '7'")
    if (!holds("", *c)) fail_msg("%s is not true", *c);
    EACH(c, "n = '7'", "n > 'a'", "t >= TRUE", "missing AND FALSE", "s LIKE 'IT%'", "n IN (1, 2)", "NOT t AND FALSE")
    if (!holds("NOT ", *c)) fail_msg("%s is not false", *c);
    EACH(c, "missing = missing", "z <> 1", "n / 0 = 1", "n % 0 = 1", "r % 2 = 1", "s + 1 = 1", "-s = 1", "n LIKE '%'",
         "missing IN (1)", "missing AND t", "missing OR FALSE", "n AND t", "n")
    if (holds("", *c) || holds("NOT ", *c)) fail_msg("%s is not unknown", *c);
}

static void assert_refused(struct slice text, const char *reason)
{
    struct err err;
    if (sql_create(text, &err)) fail_msg("%.*s was accepted", (int)text.size, (const char *)text.data);
    if (!strstr(err.text, reason)) fail_msg("%s", err.text);
}

static void mistakes_are_refused(void **state)
{
    (void)state;
    EACH(c, "", "n =", "n = 1 = 1", "(n", "n)", "'a", "[a", "0x", "0x123", "n IN ()", "n IN (1,)", "n IN 1",
         "n NOT = 1", "n IS 1", "n = NULL", "s LIKE s", "s LIKE 'a!' ESCAPE '!'", "s LIKE 'a' ESCAPE 'ab'", "UTC",
         "UTC(1)", "date = 1", "h.ttl = 1", "p.nothing = 1", "m.x = 1", "a. = 1", "1.0E999", "18446744073709551616",
         "n ; t", "- - 1")
    assert_refused(slice_str(*c), "at byte");
    assert_refused(slice_str("t and t"), "at byte 3: write keywords in upper case");
    assert_refused(BYTES("t\0"), "unexpected character");
    assert_refused(BYTES("'\xff'"), "UTF-8");
    struct buf text = {0};
    while (text.size <= SQL_DEPTH_MAX) buf_put_u8(&text, '(');
    assert_refused(buf_slice(&text), "nested");
    while (text.size <= SQL_TOKENS_MAX) buf_put_u8(&text, '(');
    assert_refused(buf_slice(&text), "tokens");
    while (text.size <= SQL_SIZE_MAX) buf_put_u8(&text, ' ');
    assert_refused(buf_slice(&text), "at most");
    buf_close(&text);
}

static bool backtrack(const char *pattern, const char *text)
{
    if (*pattern == '%') return backtrack(pattern + 1, text) || (*text && backtrack(pattern, text + 1));
    if (!*pattern || !*text) return *pattern == *text;
    return (*pattern == '_' || *pattern == *text) && backtrack(pattern + 1, text + 1);
}

/* The common prefix moves the pattern across the boundary of two words. */
static void like_agrees_with_backtracking(void **state)
{
    (void)state;
    struct random r = {1};
    for (int round = 0; round < 20000; round++) {
        char pattern[80] = {0}, text[80] = {0};
        size_t prefix = round % 2 ? 60 : 0;
        memset(pattern, 'a', prefix);
        memset(text, 'a', prefix);
        for (size_t i = random_below(&r, 8); i--;) pattern[prefix + i] = "ar%_"[random_below(&r, 4)];
        for (size_t i = random_below(&r, 8); i--;) text[prefix + i] = "arb"[random_below(&r, 3)];
        struct like *like = like_create(slice_str(pattern), slice_str(""));
        if (like_matches(like, slice_str(text)) != backtrack(pattern, text)) fail_msg("%s LIKE %s", text, pattern);
        mem_free(like);
    }
}

static void like_does_not_backtrack(void **state)
{
    (void)state;
    struct buf pattern = {0}, text = {0};
    while (pattern.size < LIKE_PATTERN_MAX - 2) buf_printf(&pattern, "%%a");
    buf_printf(&pattern, "%%b");
    while (text.size < 50000) buf_put_u8(&text, 'a');
    struct like *like = like_create(buf_slice(&pattern), slice_str(""));
    assert_false(like_matches(like, buf_slice(&text)));
    buf_put_u8(&text, 'b');
    assert_true(like_matches(like, buf_slice(&text)));
    mem_free(like);
    buf_close(&pattern);
    buf_close(&text);
}

/* Returns 1 or 0 for whether the example passes the property filter and a SQL condition, or -1 if they are refused. */
static int passes(uint64_t descriptor, const char *key, struct slice value, const char *condition)
{
    struct amqp10_message message = example();
    struct amqp10_filter *filter;
    struct buf set = {0};
    struct err err;
    size_t outer = amqp10_open_map(&set);
    amqp10_put_symbol(&set, slice_str("fields"));
    amqp10_put_descriptor(&set, descriptor);
    size_t inner = amqp10_open_map(&set);
    amqp10_put_symbol(&set, slice_str(key));
    buf_put_slice(&set, value);
    amqp10_close(&set, inner, 2);
    buf_put_slice(&set, BYTES("\xa3\3sql\0\xa3\017amqp:sql-filter"));
    amqp10_put_string(&set, slice_str(condition));
    amqp10_close(&set, outer, 4);
    int code = amqp10_filter_create(buf_slice(&set), &filter, &err);
    buf_close(&set);
    int result = code ? -1 : amqp10_filter_matches(filter, &message, NOW_MS);
    amqp10_filter_destroy(filter);
    return result;
}

static void property_filters_compare_fields(void **state)
{
    (void)state;
    assert_int_equal(passes(PROPERTIES, "user-id", BYTES("\xa0\3Bob"), "t"), 1);
    assert_int_equal(passes(PROPERTIES, "user-id", BYTES("\xa0\3Bob"), "NOT t"), 0);
    assert_int_equal(passes(PROPERTIES, "user-id", BYTES("\xa0\3Bob"), "NOT"), -1);
    assert_int_equal(passes(PROPERTIES, "subject", BYTES("\xa1\5&p:Or"), "t"), 1);
    assert_int_equal(passes(PROPERTIES, "subject", BYTES("\xa1\5&s: 1"), "t"), 1);
    assert_int_equal(passes(PROPERTIES, "subject", BYTES("\xa1\5&s:Or"), "t"), 0);
    assert_int_equal(passes(PROPERTIES, "to", BYTES("\xa1\3&p:"), "t"), 0);
    assert_int_equal(passes(PROPERTIES, "subject", BYTES("\xa1\2&x"), "t"), -1);
    assert_int_equal(passes(PROPERTIES, "user_id", BYTES("\xa0\3Bob"), "t"), -1);
    assert_int_equal(passes(APPLICATION_PROPERTIES, "x-[]", BYTES("\xa1\4&&_%"), "t"), 1);
    assert_int_equal(passes(APPLICATION_PROPERTIES, "n", BYTES("\x53\7"), "t"), 1);
    assert_int_equal(passes(APPLICATION_PROPERTIES, "n", BYTES("\x40"), "t"), 1);
    assert_int_equal(passes(APPLICATION_PROPERTIES, "missing", BYTES("\x40"), "t"), 0);
    assert_int_equal(passes(APPLICATION_PROPERTIES, "n", BYTES("\x45"), "t"), -1);
    assert_int_equal(passes(0x999, "missing", BYTES("\x45"), "t"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conditions_are_true_false_or_unknown), cmocka_unit_test(mistakes_are_refused),
        cmocka_unit_test(like_agrees_with_backtracking),        cmocka_unit_test(like_does_not_backtrack),
        cmocka_unit_test(property_filters_compare_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
