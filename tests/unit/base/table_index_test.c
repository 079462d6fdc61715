/* Looking for many keys in one field table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <time.h>

#include <cmocka.h>

#include "base/buf.h"
#include "base/table_index.h"

static bool table_equal(struct slice a, struct slice b)
{
    return table_value_equal(&(struct table_value){.type = 'F', .bytes = a},
                             &(struct table_value){.type = 'F', .bytes = b});
}

enum {
    MANY = 100000,
    SECONDS_MAX = 8, /* of the processor; looking through the table for each key takes many times that */
};

static void put(struct buf *b, unsigned key, int64_t value)
{
    char text[16];
    int size = snprintf(text, sizeof text, "k%05u", key);
    buf_put_u8(b, (uint8_t)size);
    buf_put(b, text, (size_t)size);
    buf_put_u8(b, 'l');
    buf_put_be64(b, (uint64_t)value);
}

static void answers_are_those_of_the_table(void **state)
{
    (void)state;
    for (unsigned size = 0; size < 200; size += 11) {
        struct buf table = {0};
        struct table_index index;
        for (unsigned i = 0; i < size; i++) put(&table, i * 7 % 150, i); /* some come twice: the first counts */
        table_index_open(&index, buf_slice(&table));
        for (unsigned round = 0; round < 2; round++)
            for (unsigned key = 0; key < 160; key++) {
                char text[16];
                struct table_value found = {0}, expected = {0};
                snprintf(text, sizeof text, "k%05u", key);
                bool is = table_find(buf_slice(&table), slice_str(text), &expected);
                assert_int_equal(table_index_find(&index, slice_str(text), &found), is);
                if (is) assert_int_equal(found.integer, expected.integer);
            }
        table_index_close(&index);
        buf_close(&table);
    }
}

static void large_tables_are_compared_quickly(void **state)
{
    (void)state;
    struct buf up = {0}, down = {0};
    clock_t start = clock();
    for (unsigned i = 0; i < MANY; i++) put(&up, i, i), put(&down, MANY - 1 - i, MANY - 1 - i);
    assert_true(table_equal(buf_slice(&up), buf_slice(&down)));
    put(&up, MANY, 1);
    put(&down, MANY, 2);
    assert_false(table_equal(buf_slice(&up), buf_slice(&down)));
    assert_true((clock() - start) / CLOCKS_PER_SEC < SECONDS_MAX);
    buf_close(&up);
    buf_close(&down);
}

#define TABLE(bytes) slice_of(bytes, sizeof(bytes) - 1)

static void the_canonical_form_ignores_only_widths_and_order(void **state)
{
    (void)state;
    assert_true(table_means_same(TABLE("\1ab\xff\1bt\2"), TABLE("\1bt\1\1aI\xff\xff\xff\xff")));
    assert_true(table_means_same(TABLE("\1af\x3f\x80\0\0"), TABLE("\1ad\x3f\xf0\0\0\0\0\0\0")));
    assert_true(table_means_same(TABLE("\1aA\0\0\0\15F\0\0\0\10\1xb\1\1yb\2"), TABLE("\1aA\0\0\0\16F\0\0\0\11\1yu\0\2\1xB\1")));
    assert_true(table_means_same(TABLE("\1ax\0\0\0\1z"), TABLE("\1aS\0\0\0\1z")));
    assert_false(table_means_same(TABLE("\1ab\xff"), TABLE("\1aB\xff")));
    assert_false(table_means_same(TABLE("\1ab\1"), TABLE("\1at\1")));
    assert_false(table_means_same(TABLE("\1ab\1"), TABLE("\1af\x3f\x80\0\0")));
    assert_false(table_means_same(TABLE("\1aA\0\0\0\4b\1b\2"), TABLE("\1aA\0\0\0\4b\2b\1")));
    /* Inside an array, bytes and a text match different headers. */
    assert_false(table_means_same(TABLE("\1aA\0\0\0\6x\0\0\0\1z"), TABLE("\1aA\0\0\0\6S\0\0\0\1z")));
    assert_false(table_means_same(TABLE("\1aV"), TABLE("")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(answers_are_those_of_the_table),
        cmocka_unit_test(large_tables_are_compared_quickly),
        cmocka_unit_test(the_canonical_form_ignores_only_widths_and_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
