#include "router/json.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static json_t *read_bytes(const char *bytes, size_t size, struct err *err)
{
    struct buf text = {0};
    buf_put(&text, bytes, size);
    json_t *value = json_of_file(&text, err);
    buf_close(&text);
    return value;
}

static void files_of_any_editor_are_read(void **state)
{
    (void)state;
    static const char wide[] = "\xff\xfe{\0\"\0a\0\"\0:\0"
                               "1\0}";
    struct err err;
    json_t *marked = read_bytes("\xef\xbb\xbf{\"a\":1}", 10, &err), *utf16 = read_bytes(wide, sizeof wide, &err);
    assert_int_equal(json_integer_value(json_object_get(marked, "a")), 1);
    assert_true(json_equal(marked, utf16));
    json_decref(marked);
    json_decref(utf16);
}

static void names_may_have_a_zero_byte(void **state)
{
    (void)state;
    static const char text[] = "{\"name\": \"a\\u0000b\"}";
    struct err err;
    json_t *value = read_bytes(text, sizeof text - 1, &err);
    assert_int_equal(json_text(value, "name").size, 3);
    json_decref(value);
}

static void errors_name_the_line(void **state)
{
    (void)state;
    static const struct {
        const char *text, *words;
    } cases[] = {
        {"{\n\"a\": [1,\n 2,\n\n]}", "line 3: trailing comma"},
        {"{\"a\": 1,\n}\n", "line 1: trailing comma"},
        {"{\n\"a\": 1\n\"b\": 2}", "line 3: "},
        {"{\n\"a\": ]}", "line 2: "},
        {"{\n\"a\": \"M\xfcnchen\"}", "line 2: invalid UTF-8"},
        {"", "line 1: "},
        {"{\"a\": 1\n", "line 2: "},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct err err = {0};
        assert_null(read_bytes(cases[i].text, strlen(cases[i].text), &err));
        if (strncmp(err.text, cases[i].words, strlen(cases[i].words)) != 0) fail_msg("%s", err.text);
    }
}

static void whole_numbers_lose_their_point(void **state)
{
    (void)state;
    static const char text[] = "{\"a\": [5.0, -3.0, 0.5, 1e300, 7], \"b\": {\"c\": 1e3}, \"d\": \"5.0\"}";
    struct err err;
    json_t *value = read_bytes(text, sizeof text - 1, &err), *whole = json_with_whole_numbers(value);
    char *shown = json_dumps(whole, JSON_COMPACT | JSON_REAL_PRECISION(3));
    assert_string_equal(shown, "{\"a\":[5,-3,0.5,1e300,7],\"b\":{\"c\":1000},\"d\":\"5.0\"}");
    free(shown);
    json_decref(whole);
    json_decref(value);
}

static void a_number_is_told_with_its_point(void **state)
{
    (void)state;
    struct buf shown = {0};
    json_t *five = json_real(5);
    json_print_erlang(five, &shown);
    assert_int_equal(shown.size, 3);
    assert_memory_equal(shown.data, "5.0", 3);
    buf_close(&shown);
    json_decref(five);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_of_any_editor_are_read),
        cmocka_unit_test(names_may_have_a_zero_byte),
        cmocka_unit_test(errors_name_the_line),
        cmocka_unit_test(whole_numbers_lose_their_point),
        cmocka_unit_test(a_number_is_told_with_its_point),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
