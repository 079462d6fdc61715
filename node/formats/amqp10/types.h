/* The type system of AMQP 1.0: values read in place, and appended to a buf.
 *
 *     value: u8 constructor | u8 or be32 size and count, for some | bytes       described: 0x00 | descriptor | value
 *
 * Pure; any thread; no allocation. What is read borrows from the bytes it came from. The walks are safe on any bytes:
 * they never go past the end. Source: OASIS AMQP 1.0, part 1. */
#ifndef WARREN_NODE_AMQP10_TYPES_H
#define WARREN_NODE_AMQP10_TYPES_H

#include "base/buf.h"
#include "base/reader.h"

enum {
    AMQP10_DEPTH_MAX = 32,       /* lists, maps and arrays within each other; deeper is damage */
    AMQP10_EMPTY_ITEMS_MAX = 256 /* items of an array that take no bytes, so that a few bytes cannot mean a billion */
};

/* The same for all arrays of a value together. In a field table, three bytes of such an array can become 1,280. */
enum { AMQP10_EMPTY_ITEMS_TOTAL_MAX = 4096 };
/* Bounds the time of one check. Only a body may have more values, which its consumer then has to check. */
enum { AMQP10_CHECKED_VALUES_MAX = 1 << 18 };

enum amqp10_type {
    AMQP10_NULL,
    AMQP10_BOOLEAN,
    AMQP10_UBYTE,
    AMQP10_USHORT,
    AMQP10_UINT,
    AMQP10_ULONG,
    AMQP10_BYTE,
    AMQP10_SHORT,
    AMQP10_INT,
    AMQP10_LONG,
    AMQP10_FLOAT,
    AMQP10_DOUBLE,
    AMQP10_DECIMAL, /* of any width: its bytes */
    AMQP10_CHAR,
    AMQP10_TIMESTAMP,
    AMQP10_UUID,
    AMQP10_BINARY,
    AMQP10_STRING,
    AMQP10_SYMBOL,
    AMQP10_LIST,
    AMQP10_MAP,
    AMQP10_ARRAY,
};

struct amqp10_value {
    uint8_t type;        /* enum amqp10_type */
    bool described;      /* a descriptor stood before it: a number, or a symbol */
    bool described_twice; /* The value behind that descriptor is a described one itself. */
    uint64_t descriptor; /* when it is a number */
    struct slice symbol; /* when it is a symbol */
    uint32_t count;      /* LIST, ARRAY: items; MAP: keys and values */
    union {
        bool boolean;
        uint64_t number; /* UBYTE to ULONG, CHAR */
        int64_t integer; /* BYTE to LONG; TIMESTAMP: ms since 1970 */
        double real;     /* FLOAT, DOUBLE */
        struct slice
            bytes; /* BINARY, STRING, SYMBOL, UUID, DECIMAL; LIST and MAP: the items; ARRAY: constructor, items */
    };
};

/* The next value: struct reader r = reader_of(items); while (amqp10_next(&r, &v)) ...; r.failed says "damaged". What is
 * inside lists, maps and arrays is not looked at. */
bool amqp10_next(struct reader *r, struct amqp10_value *v);
/* Everything in it is whole, down to the innermost value, and counts are true. */
bool amqp10_is_valid(struct slice values);
/* The same without AMQP10_EMPTY_ITEMS_TOTAL_MAX, for a message's body, which is never converted. */
bool amqp10_is_valid_body(struct slice values);

/* The items of an array share one constructor. */
struct amqp10_array {
    struct reader items;
    uint32_t left;
    uint8_t code;
};
bool amqp10_array_open(const struct amqp10_value *array, struct amqp10_array *a); /* false: damaged */
bool amqp10_array_next(struct amqp10_array *a, struct amqp10_value *v);

/* --- appending: always in the shortest form --- */
void amqp10_put_null(struct buf *b);
void amqp10_put_boolean(struct buf *b, bool v);
void amqp10_put_ubyte(struct buf *b, uint8_t v);
void amqp10_put_ushort(struct buf *b, uint16_t v);
void amqp10_put_uint(struct buf *b, uint32_t v);
void amqp10_put_ulong(struct buf *b, uint64_t v);
void amqp10_put_byte(struct buf *b, int8_t v);
void amqp10_put_short(struct buf *b, int16_t v);
void amqp10_put_long(struct buf *b, int64_t v);
void amqp10_put_integer(struct buf *b, int64_t v); /* an int where it fits, else a long */
void amqp10_put_float(struct buf *b, float v);
void amqp10_put_double(struct buf *b, double v);
void amqp10_put_timestamp(struct buf *b, int64_t ms);
void amqp10_put_binary(struct buf *b, struct slice v);
void amqp10_put_string(struct buf *b, struct slice v);          /* UTF-8 */
void amqp10_put_symbol(struct buf *b, struct slice v);          /* ASCII */
void amqp10_put_descriptor(struct buf *b, uint64_t descriptor); /* then the value that it describes */

/* A list or map: open, put its items, close with their number (of a map: keys and values). `at` is what open returned. */
size_t amqp10_open_list(struct buf *b);
size_t amqp10_open_map(struct buf *b);
void amqp10_close(struct buf *b, size_t at, uint32_t count);

/* An array of strings or of maps, always in the long form: open it, put its items, and close it with their number. The
 * `items` of a map are its encoded keys and values, and `count` is their number. */
size_t amqp10_open_array(struct buf *b, enum amqp10_type items);
void amqp10_array_put_string(struct buf *b, struct slice text);
void amqp10_array_put_map(struct buf *b, struct slice items, uint32_t count);
void amqp10_close_array(struct buf *b, size_t at, uint32_t count);

/* Returns true for a string or a symbol. */
static inline bool amqp10_is_text(const struct amqp10_value *v)
{
    return v->type == AMQP10_STRING || v->type == AMQP10_SYMBOL;
}

#endif
