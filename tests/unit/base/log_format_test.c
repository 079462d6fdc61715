/* Names stay inside their fields of a log line. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/log_format.h"

#define ASSERT_LINE(expected, ...)                                                      \
    do {                                                                                \
        char line[200];                                                                 \
        assert_int_equal(log_format(line, sizeof line, __VA_ARGS__), strlen(expected)); \
        assert_string_equal(line, expected);                                            \
    } while (0)

static void numbers_are_formatted_as_by_printf(void **state)
{
    (void)state;
    ASSERT_LINE("a=-1 b=18446744073709551615 c=7 d=0a e=1.5 f=-9 100% x",
                "a=%d b=%llu c=%zu d=%02x e=%.1f f=%ld 100%% %c", -1, (unsigned long long)UINT64_MAX, (size_t)7, 10,
                1.5, -9L, 'x');
}

static void quoted_values_are_escaped(void **state)
{
    (void)state;
    ASSERT_LINE("name=\"a\\\" state=running x=\\\"\" state=down", "name=\"%s\" state=%s", "a\" state=running x=\"",
                "down");
    ASSERT_LINE("name=\"a\\\\\" n=1", "name=\"%s\" n=%d", "a\\", 1);
    ASSERT_LINE("peer=\"a -> \\\"\"", "peer=\"%.*s -> %.1s\"", 1, "ab", "\"c");
    ASSERT_LINE("name=\"a b [2J c\"", "name=\"%s\"", "a\nb\033[2J\302\233c");
}

static void bare_values_get_quotes_when_they_need_them(void **state)
{
    (void)state;
    ASSERT_LINE("user=bob other=", "user=%s other=%s", "bob", "");
    ASSERT_LINE("user=\"bob reason=fine\"", "user=%s", "bob reason=fine");
    ASSERT_LINE("user=\"bob reason\"", "user=%s", "bob\nreason");
    ASSERT_LINE("user=\"\\\"\"", "user=%s", "\"");
}

static void formatted_fields_pass_unchanged(void **state)
{
    (void)state;
    ASSERT_LINE("link a=\"\\\"\" b=\"\\\"\"", "link %s b=\"%s\"", "a=\"\\\"\"", "\"");
}

static void a_line_that_is_cut_closes_its_quote(void **state)
{
    (void)state;
    char line[32];
    for (size_t size = 5; size <= 14; size++) {
        size_t used = log_format(line, size, "n=\"%s\" k=1", "\"\"\"\"\"\" x=1");
        assert_true(used < size);
        assert_int_equal(used % 2, 0); /* n=" and " around whole pairs */
        assert_int_equal(line[used - 1], '"');
        assert_int_equal(line[used - 2], '"');
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_are_formatted_as_by_printf),         cmocka_unit_test(quoted_values_are_escaped),
        cmocka_unit_test(bare_values_get_quotes_when_they_need_them), cmocka_unit_test(formatted_fields_pass_unchanged),
        cmocka_unit_test(a_line_that_is_cut_closes_its_quote),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
