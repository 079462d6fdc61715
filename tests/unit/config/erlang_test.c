/* Erlang's term syntax, as file:consult/1 reads it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "config/erlang.h"

static void describe(struct buf *out, const struct erlang_term *t) // NOLINT(misc-no-recursion)
{
    static const char marks[] = {[ERLANG_LIST] = 'L', [ERLANG_TUPLE] = 'T', [ERLANG_MAP] = '#', [ERLANG_OPAQUE] = '?'};
    if (t->text) buf_put_slice(out, slice_str(t->text));
    else buf_printf(out, "%c(", marks[t->type]);
    for (size_t i = 0; i < t->count; i++) {
        if (i) buf_put_u8(out, ' ');
        describe(out, t->items[i]);
    }
    if (!t->text) buf_put_u8(out, ')');
}

static void reads_as(const char *source, const char *expected)
{
    struct buf text = {0};
    struct err err;
    buf_printf(&text, "%s.", source);
    struct erlang_term *t = erlang_parse(buf_slice(&text), &err);
    if (!t != !expected) fail_msg("%s: %s", source, t ? "accepted" : err.text);
    buf_clear(&text);
    if (t) describe(&text, t);
    buf_put_u8(&text, 0);
    if (t) assert_string_equal((char *)text.data, expected);
    erlang_free(t);
    buf_close(&text);
}

static void every_kind_of_term_is_read(void **state)
{
    (void)state;
    reads_as("#{a => 1, <<\"b\">> => #{}, a => 2}", "#(T(a 2) T(b #()))");
    reads_as("[1, 2 | [3 | []]]", "L(1 2 3)");
    reads_as("[a | b]", "?()");
    reads_as("{16#fF, 2#1_0, -36#z, 1_000, +5, - 5, (7)}", "T(255 2 -35 1000 5 -5 7)");
    reads_as("{1.5e3, 4.0E-1, 0.25}", "T(1500.0 0.4 0.25)");
    reads_as("{$a, $\\n, $%, $é, $\\x41, $ }", "T(97 10 37 233 65 32)");
    reads_as("\"\\101\\x42\\x{20AC}\\^I\\s\\\"\\q\" \"z\"", "AB€\t \"qz");
    reads_as("<<\"a\", $b, 99, \"\\xc3\\xa9\", \"\\xe9\"/utf8, 8364/utf8, <<\"z\">>/binary>>", "abcéé€z");
    reads_as("<<1:32/native-unit:1, 2.0/float, 1:1>>", "?()");
    reads_as("\"a\\0b\"", "?()");
    reads_as("{fun m:'F'/2, 'fun', é@b, 'a b', <<>>}", "T(?() fun é@b a b )");
    reads_as("[~\"a\\tb\", ~S(a\\t\"), ~b[x], ~B/\\/]", "L(a\tb a\\t\" x \\)");
    reads_as("\"\"\"\n  a\\n\"\n\n   b\n  \"\"\"", "a\\n\"\n\n b");
    reads_as("~s\"\"\"\"\n\"\"\"\\s\n\"\"\"\"", "\"\"\" ");
    reads_as("% comment\n{ % \"\n}", "T()");
    reads_as("[tlsv1.2, 10.0.0.1, 2GB, 1_2x]", "L(tlsv1.2 10.0.0.1 2GB 1_2x)"); /* Erlang would want quotes. */
}

static void malformed_terms_are_refused(void **state)
{
    static const char *const sources[] = {"#{a := 1}",
                                          "#{a}",
                                          "[a | b, c]",
                                          "{a | b}",
                                          "37#1",
                                          "16#",
                                          "Variable",
                                          "1 + 1",
                                          "-a",
                                          "<<a>>",
                                          "\"\\x{110000}\"",
                                          "\"\\xg\"",
                                          "\"\"\"a\"\"\"",
                                          "\"\"\"\na\n \"\"\"",
                                          "~x\"a\"",
                                          "fun() -> a end",
                                          "\"a",
                                          "(1"};
    char deep[4 * ERLANG_NESTING_MAX + 1] = "";
    (void)state;
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) reads_as(sources[i], NULL);
    memset(deep, ']', sizeof deep - 1);
    memset(deep, '[', sizeof deep / 2);
    reads_as(deep, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_of_term_is_read),
        cmocka_unit_test(malformed_terms_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
