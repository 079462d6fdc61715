/* A bounded superset of some message numbers, as ascending ranges. At the bound, the closest ranges are merged.
 *
 * Pure; any thread. A zeroed struct is empty. */
#ifndef WARREN_NODE_QUEUE_QUEUES_FAIR_RANGES_H
#define WARREN_NODE_QUEUE_QUEUES_FAIR_RANGES_H

#include "base/buf.h"
#include "base/reader.h"

struct fair_range {
    uint64_t first, end;
};

struct fair_ranges {
    struct fair_range *items; /* Those from `head` up to, but not including, `tail` are in use. */
    size_t head, tail, capacity;
};

/* Frees the ranges and leaves the set empty. */
void fair_ranges_close(struct fair_ranges *s);
/* Adds a range above all others. */
void fair_ranges_append(struct fair_ranges *s, struct fair_range range);
/* Adds any number, and leaves at most `count_max` ranges, which must be 2 or more. */
void fair_ranges_add(struct fair_ranges *s, uint64_t number, size_t count_max);
/* Returns the index of the first range that ends above `number`, or `tail`. */
size_t fair_ranges_find(const struct fair_ranges *s, uint64_t number);
/* Removes all numbers below `number`. */
void fair_ranges_trim(struct fair_ranges *s, uint64_t number);
/* Write and read the set. Decoding fails the reader unless all numbers are below `end`. */
void fair_ranges_encode(const struct fair_ranges *s, struct buf *b);
void fair_ranges_decode(struct fair_ranges *s, struct reader *r, uint64_t end);

#endif
