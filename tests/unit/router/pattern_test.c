/* Regular expressions that people write, and those that never end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/buf.h"
#include "router/pattern.h"
#include "router/pattern_prefixes.h"

static bool matches(const char *expression, const char *text)
{
    struct err err;
    struct pattern *p = pattern_create(slice_str(expression), &err);
    if (!p) fail_msg("%s", err.text);
    bool is = pattern_matches(p, slice_str(text));
    pattern_destroy(p);
    return is;
}

static void expressions_are_found_anywhere(void **state)
{
    (void)state;
    assert_true(matches("", "q"));
    assert_true(matches("b", "abc"));
    assert_false(matches("^b", "abc"));
    assert_true(matches("^(?!amq\\.).*", "orders"));
    assert_false(matches("^(?!amq\\.).*", "amq.gen-1"));
    assert_false(matches("^$", "q"));
}

static void an_expression_without_end_is_given_up(void **state)
{
    (void)state;
    static const char *const bad[] = {"(a+)+$", "(*NO_JIT)(a+)+$", "(*LIMIT_MATCH=4000000000)(*NO_JIT)(a|a)*$",
                                      "((a*)*)*$", "(*NO_JIT)(?:a?){200}a{200}c"};
    char text[256];
    memset(text, 'a', sizeof text);
    memcpy(text + sizeof text - 2, "b", 2);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) assert_false(matches(bad[i], text));
    /* These match n letters only after 2^n steps, which is beyond the limit for 20. */
    assert_true(matches("(*NO_JIT)^(?:a?){10}a{10}", "aaaaaaaaaa"));
    assert_false(matches("(*NO_JIT)^(?:a?){20}a{20}", "aaaaaaaaaaaaaaaaaaaa"));
    assert_false(matches("(*LIMIT_MATCH=4000000000)(*NO_JIT)^(?:a?){20}a{20}", "aaaaaaaaaaaaaaaaaaaa"));
}

static void many_groups_take_little_memory(void **state)
{
    (void)state;
    struct buf plain = {0}, named = {0};
    for (int i = 0; i < 3000; i++) buf_put_slice(&plain, slice_str("()"));
    assert_false(pattern_matches_once(buf_slice(&plain), slice_str("")));
    struct pattern *p = pattern_create_whole(buf_slice(&plain));
    assert_true(pattern_matches(p, slice_str("")));
    pattern_destroy(p);
    for (int i = 0; i <= PATTERN_NAMED_GROUPS_MAX; i++) buf_printf(&named, "(?P<n%d>)", i);
    assert_null(pattern_create_whole(buf_slice(&named)));
    buf_close(&plain);
    buf_close(&named);
}

static bool print_prefix(void *text, struct slice prefix, bool whole)
{
    buf_put_slice(text, prefix);
    buf_put_slice(text, slice_str(whole ? " " : "* "));
    return true;
}

static void every_match_begins_with_a_prefix(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"", "* "},
        {"orders", "* "},
        {"^orders$", "orders "},
        {"^a\\.b.*", "a.b* "},
        {"^a\\d", "a* "},
        {"^ab?", "a* "},
        {"^ab{0}", "a* "},
        {"^ab+$", "ab* "},
        {"^ab\\E*", "a* "},
        {"^ab(?#comment)*", "a* "},
        {"^a|b", "a* * "},
        {"^a$|^b\\|c", "a b|c* "},
        {"^a(b|c(d|e))f$", "abf acdf acef "},
        {"^a(b|c)?", "a* "},
        {"^a[(]|b", "* "},
        {"^a\\Q(\\E|b", "* "},
        {"(?i)^a", "* "},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = {0};
        assert_true(pattern_visit_prefixes(slice_str(cases[i][0]), print_prefix, &text));
        buf_put_u8(&text, 0);
        assert_string_equal((const char *)text.data, cases[i][1]);
        buf_close(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(expressions_are_found_anywhere),
        cmocka_unit_test(every_match_begins_with_a_prefix),
        cmocka_unit_test(an_expression_without_end_is_given_up),
        cmocka_unit_test(many_groups_take_little_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
