/* Filter values of a log's messages, as 128 bits for a batch: what is not in there can be left out without a look at the
 * messages. Readers look again, as others of the batch come along. Pure; any thread. The bits are on disk (run_line.filter),
 * so their rule never changes. */
#ifndef WARREN_NODE_QUEUE_LOG_FILTER_H
#define WARREN_NODE_QUEUE_LOG_FILTER_H

#include "base/hash.h"

enum {
    LOG_FILTER_BITS = 3 /* for each value: with ten values in a batch every 100th other one is taken for one of them */
};

/* The values of a batch's messages. */
enum { LOG_VALUED = 1, LOG_UNVALUED = 2 /* some messages have a value; some have none */ };
struct log_values {
    uint8_t flags;
    uint64_t filter[2]; /* bits of those that are there */
};

static inline void log_filter_add(uint64_t filter[2], struct slice value)
{
    uint64_t hash = hash_bytes(value.data, value.size, 0);
    for (unsigned i = 0; i < LOG_FILTER_BITS; i++, hash >>= 7) filter[hash >> 6 & 1] |= UINT64_C(1) << (hash & 63);
}

/* `wanted`: the bits of one value. */
static inline bool log_filter_may_have(const uint64_t filter[2], const uint64_t wanted[2])
{
    return (filter[0] & wanted[0]) == wanted[0] && (filter[1] & wanted[1]) == wanted[1];
}

static inline void log_values_add(struct log_values *v, struct slice value)
{
    v->flags |= value.data ? LOG_VALUED : LOG_UNVALUED;
    if (value.data) log_filter_add(v->filter, value);
}

#endif
