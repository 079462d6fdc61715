/* Comparisons and differences of unsigned 64-bit numbers. Pure; any thread. */
#ifndef WARREN_BASE_U64_H
#define WARREN_BASE_U64_H

#include <stdint.h>

/* Returns the smaller number. */
static inline uint64_t u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns the larger number. */
static inline uint64_t u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns `a - b`, or 0 if `b` is larger. */
static inline uint64_t u64_minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* Gives qsort() the rising order. */
static inline int u64_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

#endif
