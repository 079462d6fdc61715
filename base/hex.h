/* Hexadecimal digits of either case, and percent escapes. Pure; any thread. */
#ifndef WARREN_BASE_HEX_H
#define WARREN_BASE_HEX_H

#include "base/buf.h"

/* Returns the value of a digit, or -1. */
static inline int hex_digit(uint8_t c)
{
    uint8_t lower = c | 0x20;
    return c >= '0' && c <= '9' ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/* Returns the byte that the two digits at `at` stand for, or -1 if there are no two. */
static inline int hex_byte(struct slice text, size_t at)
{
    if (at + 2 > text.size || hex_digit(text.data[at]) < 0 || hex_digit(text.data[at + 1]) < 0) return -1;
    return hex_digit(text.data[at]) * 16 + hex_digit(text.data[at + 1]);
}

/* Returns the byte that "%XX" at `at` stands for, or -1. */
static inline int hex_escape(struct slice text, size_t at)
{
    return text.data[at] == '%' ? hex_byte(text, at + 1) : -1;
}

/* Decodes `size` bytes from the start of `text`. Returns false if it has too few digits. */
static inline bool hex_decode(struct slice text, uint8_t *out, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (hex_byte(text, 2 * i) < 0) return false;
        out[i] = (uint8_t)hex_byte(text, 2 * i);
    }
    return true;
}

/* Appends the text, with "%XX" for every byte but ASCII letters, digits and those in `plain`. */
static inline void hex_put_escaped(struct buf *out, struct slice text, const char *plain)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i], lower = c | 0x20;
        if ((c >= '0' && c <= '9') || (lower >= 'a' && lower <= 'z') || (c && strchr(plain, c))) buf_put_u8(out, c);
        else buf_printf(out, "%%%02X", c);
    }
}

/* Decodes each "%XX" into `out`, which has room for the text and may be the text itself. Returns the result. */
static inline struct slice hex_unescape(struct slice text, uint8_t *out)
{
    size_t size = 0;
    for (size_t at = 0; at < text.size; at++) {
        int byte = hex_escape(text, at);
        out[size++] = byte >= 0 ? (uint8_t)byte : text.data[at];
        if (byte >= 0) at += 2;
    }
    return slice_of(out, size);
}

#endif
