#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp10/types.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

static void assert_bytes(struct buf *b, struct slice expected)
{
    assert_int_equal(b->size, expected.size);
    assert_memory_equal(b->data, expected.data, expected.size);
    buf_clear(b);
}

static void values_take_their_shortest_form(void **state)
{
    (void)state;
    struct buf b = {0};
    amqp10_put_uint(&b, 0);
    amqp10_put_uint(&b, 255);
    amqp10_put_uint(&b, 256);
    assert_bytes(&b, BYTES("\x43\x52\xff\x70\0\0\1\0"));
    amqp10_put_ulong(&b, 0);
    amqp10_put_ulong(&b, 0x75);
    assert_bytes(&b, BYTES("\x44\x53\x75"));
    amqp10_put_integer(&b, -1);
    amqp10_put_integer(&b, 128);
    amqp10_put_integer(&b, INT64_C(1) << 31);
    assert_bytes(&b, BYTES("\x54\xff\x71\0\0\0\x80\x81\0\0\0\0\x80\0\0\0"));
    amqp10_put_boolean(&b, true);
    amqp10_put_null(&b);
    amqp10_put_symbol(&b, slice_str("a"));
    amqp10_put_string(&b, slice_str("b"));
    amqp10_put_binary(&b, slice_str(""));
    assert_bytes(&b, BYTES("\x41\x40\xa3\1a\xa1\1b\xa0\0"));
    buf_close(&b);
}

static void lists_and_maps_grow_a_longer_head_when_they_need_it(void **state)
{
    (void)state;
    struct buf b = {0};
    static const char text[251];
    size_t at = amqp10_open_map(&b);
    amqp10_put_symbol(&b, slice_str("k"));
    amqp10_put_integer(&b, 1);
    amqp10_close(&b, at, 2);
    assert_bytes(&b, BYTES("\xc1\x06\2\xa3\1k\x54\1"));
    for (size_t size = 250; size <= 251 + 1; size++) {
        struct amqp10_value v, item;
        at = amqp10_open_list(&b);
        amqp10_put_binary(&b, slice_of(text, size - 1));
        amqp10_put_null(&b);
        amqp10_close(&b, at, 2);
        assert_int_equal(b.data[0], size + 3 <= 255 ? 0xc0 : 0xd0);
        struct reader r = reader_of(buf_slice(&b));
        assert_true(amqp10_is_valid(buf_slice(&b)));
        assert_true(amqp10_next(&r, &v));
        assert_int_equal(reader_left(&r), 0);
        r = reader_of(v.bytes);
        assert_true(amqp10_next(&r, &item));
        assert_int_equal(item.bytes.size, size - 1);
        buf_clear(&b);
    }
    buf_close(&b);
}

static void every_constructor_is_read(void **state)
{
    (void)state;
    const struct {
        struct slice bytes;
        uint8_t type;
        int64_t integer;
    } cases[] = {
        {BYTES("\x40"), AMQP10_NULL, 0},
        {BYTES("\x56\1"), AMQP10_BOOLEAN, 1},
        {BYTES("\x50\xff"), AMQP10_UBYTE, 255},
        {BYTES("\x51\xff"), AMQP10_BYTE, -1},
        {BYTES("\x60\xff\xff"), AMQP10_USHORT, 65535},
        {BYTES("\x61\xff\xff"), AMQP10_SHORT, -1},
        {BYTES("\x70\xff\xff\xff\xff"), AMQP10_UINT, UINT32_MAX},
        {BYTES("\x71\xff\xff\xff\xff"), AMQP10_INT, -1},
        {BYTES("\x73\0\0\0A"), AMQP10_CHAR, 'A'},
        {BYTES("\x55\xfe"), AMQP10_LONG, -2},
        {BYTES("\x80\0\0\0\1\0\0\0\0"), AMQP10_ULONG, INT64_C(1) << 32},
        {BYTES("\x83\0\0\0\0\0\0\x03\xe8"), AMQP10_TIMESTAMP, 1000},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct reader r = reader_of(cases[i].bytes);
        struct amqp10_value v;
        assert_true(amqp10_next(&r, &v));
        assert_int_equal(v.type, cases[i].type);
        assert_int_equal(v.type == AMQP10_BOOLEAN ? v.boolean : v.integer, cases[i].integer);
        assert_false(amqp10_next(&r, &v));
        assert_false(r.failed);
        r = reader_of(slice_of(cases[i].bytes.data, cases[i].bytes.size - 1));
        assert_false(amqp10_next(&r, &v));
    }
}

static void arrays_share_a_constructor(void **state)
{
    (void)state;
    struct reader r = reader_of(BYTES("\xe0\x06\2\xa3\1a\1b"));
    struct amqp10_value v, item;
    struct amqp10_array a;
    assert_true(amqp10_next(&r, &v));
    assert_true(amqp10_array_open(&v, &a));
    assert_true(amqp10_array_next(&a, &item) && slice_is(item.bytes, "a"));
    assert_true(amqp10_array_next(&a, &item) && slice_is(item.bytes, "b"));
    assert_false(amqp10_array_next(&a, &item));
    assert_false(a.items.failed);
}

static void damage_is_seen(void **state)
{
    (void)state;
    const struct slice cases[] = {
        BYTES("\x46"),                             /* nobody defined this constructor */
        BYTES("\xa1\2a"),                          /* a text that is cut */
        BYTES("\xc0\0\0"),                         /* a list whose size has no room for the count */
        BYTES("\xc0\2\2\x40"),                     /* two items said, one there */
        BYTES("\xc1\2\1\x40"),                     /* half a pair */
        BYTES("\xf0\0\0\0\5\xff\xff\xff\xff\x40"), /* four billion nulls */
        BYTES("\0\0\x53\1\x53\1\x40"),             /* a descriptor with a descriptor */
        BYTES("\0\x40\x40"),                       /* null as a descriptor */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) assert_false(amqp10_is_valid(cases[i]));
}

static void values_nest_only_so_deep(void **state)
{
    (void)state;
    struct buf b = {0};
    for (unsigned depth = AMQP10_DEPTH_MAX; depth <= AMQP10_DEPTH_MAX + 1; depth++) {
        size_t at[AMQP10_DEPTH_MAX + 1];
        for (unsigned i = 0; i < depth; i++) at[i] = amqp10_open_list(&b);
        for (unsigned i = depth; i--;) amqp10_close(&b, at[i], i + 1 < depth);
        assert_int_equal(amqp10_is_valid(buf_slice(&b)), depth <= AMQP10_DEPTH_MAX);
        buf_clear(&b);
    }
    buf_close(&b);
}

static void a_check_looks_at_a_bounded_number_of_values(void **state)
{
    (void)state;
    struct buf b = {0};
    for (int i = 0; i < AMQP10_CHECKED_VALUES_MAX; i++) amqp10_put_null(&b);
    assert_true(amqp10_is_valid(buf_slice(&b)));
    amqp10_put_null(&b);
    assert_false(amqp10_is_valid(buf_slice(&b)));
    buf_put_u8(&b, 0xff);
    assert_true(amqp10_is_valid_body(buf_slice(&b)));
    assert_false(amqp10_is_valid_body(slice_of(b.data + 1, b.size - 1)));
    buf_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_looks_at_a_bounded_number_of_values),
        cmocka_unit_test(values_take_their_shortest_form),
        cmocka_unit_test(lists_and_maps_grow_a_longer_head_when_they_need_it),
        cmocka_unit_test(every_constructor_is_read),
        cmocka_unit_test(arrays_share_a_constructor),
        cmocka_unit_test(damage_is_seen),
        cmocka_unit_test(values_nest_only_so_deep),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
