#include "node/formats/amqp10/types.h"

/* Constructors. The upper half says how wide the value is: 0x4. nothing, 0x5. to 0x9. 1 to 16 bytes, 0xa. and 0xb. a size
 * of 1 or 4 bytes, 0xc. and 0xd. size and count, 0xe. and 0xf. arrays. */
enum {
    CODE_DESCRIBED = 0x00,
    CODE_NULL = 0x40,
    CODE_TRUE = 0x41,
    CODE_FALSE = 0x42,
    CODE_UINT_0 = 0x43,
    CODE_ULONG_0 = 0x44,
    CODE_LIST_0 = 0x45,
    CODE_UBYTE = 0x50,
    CODE_BYTE = 0x51,
    CODE_UINT_SMALL = 0x52,
    CODE_ULONG_SMALL = 0x53,
    CODE_INT_SMALL = 0x54,
    CODE_LONG_SMALL = 0x55,
    CODE_BOOLEAN = 0x56,
    CODE_USHORT = 0x60,
    CODE_SHORT = 0x61,
    CODE_UINT = 0x70,
    CODE_INT = 0x71,
    CODE_FLOAT = 0x72,
    CODE_CHAR = 0x73,
    CODE_DECIMAL_32 = 0x74,
    CODE_ULONG = 0x80,
    CODE_LONG = 0x81,
    CODE_DOUBLE = 0x82,
    CODE_TIMESTAMP = 0x83,
    CODE_DECIMAL_64 = 0x84,
    CODE_DECIMAL_128 = 0x94,
    CODE_UUID = 0x98,
    CODE_BINARY_8 = 0xa0,
    CODE_STRING_8 = 0xa1,
    CODE_SYMBOL_8 = 0xa3,
    CODE_BINARY_32 = 0xb0,
    CODE_STRING_32 = 0xb1,
    CODE_SYMBOL_32 = 0xb3,
    CODE_LIST_8 = 0xc0,
    CODE_MAP_8 = 0xc1,
    CODE_LIST_32 = 0xd0,
    CODE_MAP_32 = 0xd1,
    CODE_ARRAY_8 = 0xe0,
    CODE_ARRAY_32 = 0xf0,
    TO_32 = 0x10 /* from the constructor with sizes of one byte to that with four */
};

static bool read_unsigned(struct reader *r, uint8_t code, struct amqp10_value *v)
{
    switch (code) {
    case CODE_UBYTE:
        v->type = AMQP10_UBYTE;
        v->number = reader_u8(r);
        return true;
    case CODE_USHORT:
        v->type = AMQP10_USHORT;
        v->number = reader_be16(r);
        return true;
    case CODE_UINT_0:
    case CODE_UINT_SMALL:
    case CODE_UINT:
        v->type = AMQP10_UINT;
        v->number = code == CODE_UINT_0 ? 0 : code == CODE_UINT ? reader_be32(r) : reader_u8(r);
        return true;
    case CODE_ULONG_0:
    case CODE_ULONG_SMALL:
    case CODE_ULONG:
        v->type = AMQP10_ULONG;
        v->number = code == CODE_ULONG_0 ? 0 : code == CODE_ULONG ? reader_be64(r) : reader_u8(r);
        return true;
    case CODE_CHAR:
        v->type = AMQP10_CHAR;
        v->number = reader_be32(r);
        return true;
    default:
        return false;
    }
}

static int64_t read_i8(struct reader *r)
{
    int v = reader_u8(r);
    return v <= INT8_MAX ? v : v - 256;
}

static bool read_signed(struct reader *r, uint8_t code, struct amqp10_value *v)
{
    switch (code) {
    case CODE_BYTE:
        v->type = AMQP10_BYTE;
        v->integer = read_i8(r);
        return true;
    case CODE_SHORT:
        v->type = AMQP10_SHORT;
        v->integer = (int16_t)reader_be16(r);
        return true;
    case CODE_INT_SMALL:
    case CODE_INT:
        v->type = AMQP10_INT;
        v->integer = code == CODE_INT ? (int32_t)reader_be32(r) : read_i8(r);
        return true;
    case CODE_LONG_SMALL:
    case CODE_LONG:
        v->type = AMQP10_LONG;
        v->integer = code == CODE_LONG ? (int64_t)reader_be64(r) : read_i8(r);
        return true;
    case CODE_TIMESTAMP:
        v->type = AMQP10_TIMESTAMP;
        v->integer = (int64_t)reader_be64(r);
        return true;
    default:
        return false;
    }
}

static bool read_plain(struct reader *r, uint8_t code, struct amqp10_value *v)
{
    float single;
    uint32_t word;
    uint64_t long_word;
    switch (code) {
    case CODE_NULL:
        v->type = AMQP10_NULL;
        return true;
    case CODE_TRUE:
    case CODE_FALSE:
    case CODE_BOOLEAN:
        v->type = AMQP10_BOOLEAN;
        v->boolean = code == CODE_BOOLEAN ? reader_u8(r) != 0 : code == CODE_TRUE;
        return true;
    case CODE_FLOAT:
        v->type = AMQP10_FLOAT;
        word = reader_be32(r);
        memcpy(&single, &word, sizeof single);
        v->real = single;
        return true;
    case CODE_DOUBLE:
        v->type = AMQP10_DOUBLE;
        long_word = reader_be64(r);
        memcpy(&v->real, &long_word, sizeof v->real);
        return true;
    case CODE_UUID:
        v->type = AMQP10_UUID;
        v->bytes = reader_bytes(r, 16);
        return true;
    case CODE_DECIMAL_32:
    case CODE_DECIMAL_64:
    case CODE_DECIMAL_128:
        v->type = AMQP10_DECIMAL;
        v->bytes = reader_bytes(r, code == CODE_DECIMAL_32 ? 4 : code == CODE_DECIMAL_64 ? 8 : 16);
        return true;
    default:
        return false;
    }
}

/* Lists, maps and arrays: size counts the count, too. */
static void read_compound(struct reader *r, bool wide, struct amqp10_value *v)
{
    size_t width = wide ? 4 : 1;
    size_t size = wide ? reader_be32(r) : reader_u8(r);
    v->count = wide ? reader_be32(r) : reader_u8(r);
    if (size < width) reader_fail(r);
    else v->bytes = reader_bytes(r, size - width);
}

static bool read_sized(struct reader *r, uint8_t code, struct amqp10_value *v)
{
    bool wide = code & TO_32;
    switch (wide ? code - TO_32 : code) {
    case CODE_BINARY_8:
        v->type = AMQP10_BINARY;
        break;
    case CODE_STRING_8:
        v->type = AMQP10_STRING;
        break;
    case CODE_SYMBOL_8:
        v->type = AMQP10_SYMBOL;
        break;
    case CODE_LIST_8:
        v->type = AMQP10_LIST;
        break;
    case CODE_MAP_8:
        v->type = AMQP10_MAP;
        break;
    case CODE_ARRAY_8:
        v->type = AMQP10_ARRAY;
        break;
    default:
        return false;
    }
    if (code >= CODE_LIST_8) read_compound(r, wide, v);
    else v->bytes = reader_bytes(r, wide ? reader_be32(r) : reader_u8(r));
    return true;
}

/* False: damaged, or a constructor that nobody defined. */
static bool read_value(struct reader *r, uint8_t code, struct amqp10_value *v)
{
    v->bytes = slice_of(NULL, 0);
    v->count = 0;
    if (code == CODE_LIST_0) v->type = AMQP10_LIST;
    else if (code >= CODE_BINARY_8 ? !read_sized(r, code, v)
                                   : !read_unsigned(r, code, v) && !read_signed(r, code, v) && !read_plain(r, code, v))
        reader_fail(r);
    return !r->failed;
}

/* A number or a symbol, which nothing describes in turn. */
static bool read_descriptor(struct reader *r, struct amqp10_value *v)
{
    struct amqp10_value d;
    if (!read_value(r, reader_u8(r), &d) || (d.type != AMQP10_ULONG && d.type != AMQP10_SYMBOL)) {
        reader_fail(r);
        return false;
    }
    v->described = true;
    if (d.type == AMQP10_ULONG) v->descriptor = d.number;
    else v->symbol = d.bytes;
    return true;
}

/* A descriptor is followed by any constructor, also by a described one (AMQP 1.0, 1.2). `v` gets the outermost. */
static uint8_t read_constructor(struct reader *r, struct amqp10_value *v)
{
    struct amqp10_value inner;
    uint8_t code = reader_u8(r);
    v->described = v->described_twice = false;
    v->descriptor = 0;
    v->symbol = slice_of(NULL, 0);
    for (unsigned depth = 0; code == CODE_DESCRIBED && depth < AMQP10_DEPTH_MAX; depth++) {
        if (!read_descriptor(r, depth ? &inner : v)) break;
        v->described_twice = depth > 0;
        code = reader_u8(r);
    }
    if (code == CODE_DESCRIBED) reader_fail(r);
    return code;
}

bool amqp10_next(struct reader *r, struct amqp10_value *v)
{
    if (!reader_left(r)) return false;
    uint8_t code = read_constructor(r, v);
    return !r->failed && read_value(r, code, v);
}

static bool takes_no_bytes(uint8_t code)
{
    return code >> 4 == CODE_NULL >> 4;
}

bool amqp10_array_open(const struct amqp10_value *array, struct amqp10_array *a)
{
    struct amqp10_value described;
    CHECK(array->type == AMQP10_ARRAY);
    a->items = reader_of(array->bytes);
    a->left = array->count;
    a->code = read_constructor(&a->items, &described);
    return !a->items.failed && (!takes_no_bytes(a->code) || a->left <= AMQP10_EMPTY_ITEMS_MAX);
}

bool amqp10_array_next(struct amqp10_array *a, struct amqp10_value *v)
{
    if (!a->left) return false;
    a->left--;
    v->described = v->described_twice = false;
    return read_value(&a->items, a->code, v);
}

struct tally {
    uint64_t values, empty_items;
};

static bool is_whole(const struct amqp10_value *v, unsigned depth, struct tally *tally);

static bool are_whole(struct slice values, uint32_t count, unsigned depth, struct tally *tally)
{
    struct reader r = reader_of(values);
    struct amqp10_value v;
    uint32_t found = 0;
    for (; amqp10_next(&r, &v); found++)
        if (!is_whole(&v, depth, tally)) return false;
    return !r.failed && found == count;
}

static bool is_whole(const struct amqp10_value *v, unsigned depth, struct tally *tally)
{
    struct amqp10_array a;
    struct amqp10_value item;
    if (++tally->values > AMQP10_CHECKED_VALUES_MAX) return false;
    if (v->type < AMQP10_LIST) return true;
    if (depth >= AMQP10_DEPTH_MAX || (v->type == AMQP10_MAP && v->count % 2)) return false;
    if (v->type != AMQP10_ARRAY) return are_whole(v->bytes, v->count, depth + 1, tally);
    if (!amqp10_array_open(v, &a)) return false;
    if (takes_no_bytes(a.code) && a.left) {
        tally->empty_items += a.left;
        a.left = 1; /* They are all the same. */
    }
    while (amqp10_array_next(&a, &item))
        if (!is_whole(&item, depth + 1, tally)) return false;
    return !a.items.failed && !reader_left(&a.items);
}

static bool validate(struct slice values, struct tally *tally)
{
    struct reader r = reader_of(values);
    struct amqp10_value v;
    while (amqp10_next(&r, &v))
        if (!is_whole(&v, 0, tally)) return false;
    return !r.failed;
}

bool amqp10_is_valid(struct slice values)
{
    struct tally tally = {0};
    return validate(values, &tally) && tally.empty_items <= AMQP10_EMPTY_ITEMS_TOTAL_MAX;
}

bool amqp10_is_valid_body(struct slice values)
{
    struct tally tally = {0};
    return validate(values, &tally) || tally.values > AMQP10_CHECKED_VALUES_MAX;
}

void amqp10_put_null(struct buf *b)
{
    buf_put_u8(b, CODE_NULL);
}

void amqp10_put_boolean(struct buf *b, bool v)
{
    buf_put_u8(b, v ? CODE_TRUE : CODE_FALSE);
}

void amqp10_put_ubyte(struct buf *b, uint8_t v)
{
    buf_put_u8(b, CODE_UBYTE);
    buf_put_u8(b, v);
}

void amqp10_put_ushort(struct buf *b, uint16_t v)
{
    buf_put_u8(b, CODE_USHORT);
    buf_put_be16(b, v);
}

void amqp10_put_uint(struct buf *b, uint32_t v)
{
    buf_put_u8(b, !v ? CODE_UINT_0 : v <= UINT8_MAX ? CODE_UINT_SMALL : CODE_UINT);
    if (v > UINT8_MAX) buf_put_be32(b, v);
    else if (v) buf_put_u8(b, (uint8_t)v);
}

void amqp10_put_ulong(struct buf *b, uint64_t v)
{
    buf_put_u8(b, !v ? CODE_ULONG_0 : v <= UINT8_MAX ? CODE_ULONG_SMALL : CODE_ULONG);
    if (v > UINT8_MAX) buf_put_be64(b, v);
    else if (v) buf_put_u8(b, (uint8_t)v);
}

void amqp10_put_byte(struct buf *b, int8_t v)
{
    buf_put_u8(b, CODE_BYTE);
    buf_put_u8(b, (uint8_t)v);
}

void amqp10_put_short(struct buf *b, int16_t v)
{
    buf_put_u8(b, CODE_SHORT);
    buf_put_be16(b, (uint16_t)v);
}

void amqp10_put_long(struct buf *b, int64_t v)
{
    buf_put_u8(b, CODE_LONG);
    buf_put_be64(b, (uint64_t)v);
}

void amqp10_put_integer(struct buf *b, int64_t v)
{
    bool is_small = v >= INT8_MIN && v <= INT8_MAX, is_int = v >= INT32_MIN && v <= INT32_MAX;
    buf_put_u8(b, is_small ? CODE_INT_SMALL : is_int ? CODE_INT : CODE_LONG);
    if (is_small) buf_put_u8(b, (uint8_t)v);
    else if (is_int) buf_put_be32(b, (uint32_t)v);
    else buf_put_be64(b, (uint64_t)v);
}

void amqp10_put_float(struct buf *b, float v)
{
    uint32_t word;
    memcpy(&word, &v, sizeof word);
    buf_put_u8(b, CODE_FLOAT);
    buf_put_be32(b, word);
}

void amqp10_put_double(struct buf *b, double v)
{
    uint64_t word;
    memcpy(&word, &v, sizeof word);
    buf_put_u8(b, CODE_DOUBLE);
    buf_put_be64(b, word);
}

void amqp10_put_timestamp(struct buf *b, int64_t ms)
{
    buf_put_u8(b, CODE_TIMESTAMP);
    buf_put_be64(b, (uint64_t)ms);
}

static void put_sized(struct buf *b, uint8_t code, struct slice v)
{
    CHECK(v.size <= UINT32_MAX);
    bool wide = v.size > UINT8_MAX;
    buf_put_u8(b, wide ? code + TO_32 : code);
    if (wide) buf_put_be32(b, (uint32_t)v.size);
    else buf_put_u8(b, (uint8_t)v.size);
    buf_put_slice(b, v);
}

void amqp10_put_binary(struct buf *b, struct slice v)
{
    put_sized(b, CODE_BINARY_8, v);
}

void amqp10_put_string(struct buf *b, struct slice v)
{
    put_sized(b, CODE_STRING_8, v);
}

void amqp10_put_symbol(struct buf *b, struct slice v)
{
    put_sized(b, CODE_SYMBOL_8, v);
}

void amqp10_put_descriptor(struct buf *b, uint64_t descriptor)
{
    buf_put_u8(b, CODE_DESCRIBED);
    amqp10_put_ulong(b, descriptor);
}

/* Most are short, so room is left for the short head; a long one moves its items. */
enum { HEAD_SHORT = 3, HEAD_LONG = 9 };

static size_t open_compound(struct buf *b, uint8_t code)
{
    size_t at = b->size;
    buf_put_u8(b, code);
    buf_put_be16(b, 0);
    return at;
}

size_t amqp10_open_list(struct buf *b)
{
    return open_compound(b, CODE_LIST_8);
}

size_t amqp10_open_map(struct buf *b)
{
    return open_compound(b, CODE_MAP_8);
}

void amqp10_close(struct buf *b, size_t at, uint32_t count)
{
    CHECK(at + HEAD_SHORT <= b->size);
    size_t size = b->size - at - HEAD_SHORT;
    if (size + 1 <= UINT8_MAX && count <= UINT8_MAX) {
        b->data[at + 1] = (uint8_t)(size + 1);
        b->data[at + 2] = (uint8_t)count;
        return;
    }
    CHECK(size <= UINT32_MAX - sizeof count);
    buf_reserve(b, HEAD_LONG - HEAD_SHORT);
    memmove(b->data + at + HEAD_LONG, b->data + at + HEAD_SHORT, size);
    b->size += HEAD_LONG - HEAD_SHORT;
    b->data[at] = (uint8_t)(b->data[at] + TO_32);
    buf_set_be32(b, at + 1, (uint32_t)(size + sizeof count));
    buf_set_be32(b, at + 5, count);
}

size_t amqp10_open_array(struct buf *b, enum amqp10_type items)
{
    CHECK(items == AMQP10_STRING || items == AMQP10_MAP);
    size_t at = b->size;
    buf_put_u8(b, CODE_ARRAY_32);
    buf_put_be64(b, 0);
    buf_put_u8(b, items == AMQP10_STRING ? CODE_STRING_32 : CODE_MAP_32);
    return at;
}

void amqp10_array_put_string(struct buf *b, struct slice text)
{
    buf_put_be32(b, (uint32_t)text.size);
    buf_put_slice(b, text);
}

void amqp10_array_put_map(struct buf *b, struct slice items, uint32_t count)
{
    buf_put_be32(b, (uint32_t)(items.size + sizeof count));
    buf_put_be32(b, count);
    buf_put_slice(b, items);
}

void amqp10_close_array(struct buf *b, size_t at, uint32_t count)
{
    CHECK(b->size - at <= UINT32_MAX);
    buf_set_be32(b, at + 1, (uint32_t)(b->size - at - HEAD_LONG + sizeof count));
    buf_set_be32(b, at + 5, count);
}
