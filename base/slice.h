/* A borrowed run of bytes. Owns nothing; lives as long as what it points into. */
#ifndef WARREN_BASE_SLICE_H
#define WARREN_BASE_SLICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct slice {
    const uint8_t *data;
    size_t size; /* bytes */
};

static inline struct slice slice_of(const void *data, size_t size)
{
    return (struct slice){data, size};
}

static inline struct slice slice_str(const char *text)
{
    return (struct slice){(const uint8_t *)text, strlen(text)};
}

static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool slice_is(struct slice a, const char *text)
{
    return slice_equal(a, slice_str(text));
}

/* Bytewise order, shorter first among equals: the same on every machine. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t shared = a.size < b.size ? a.size : b.size;
    int order = shared ? memcmp(a.data, b.data, shared) : 0;
    if (order) return order;
    return a.size < b.size ? -1 : a.size > b.size;
}

/* Copies the bytes to *at, advances *at past them, and returns the copy. */
static inline struct slice slice_copy_to(uint8_t **at, struct slice bytes)
{
    struct slice kept = slice_of(*at, bytes.size);
    if (bytes.size) memcpy(*at, bytes.data, bytes.size);
    *at += bytes.size;
    return kept;
}

#endif
