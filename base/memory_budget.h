/* Divides a node's memory watermark among its purposes (docs/internals/decisions/0048-memory-budget.md). Pure. */
#ifndef WARREN_BASE_MEMORY_BUDGET_H
#define WARREN_BASE_MEMORY_BUDGET_H

#include <stdint.h>

/* Each value is the purpose's share of the watermark, in sixty-fourths. */
enum memory_share {
    MEMORY_INPUT = 12,        /* large messages that are still arriving */
    MEMORY_UPLOADS = 12,      /* what has arrived of the large messages of slow clients */
    MEMORY_TURNS = 6,         /* smaller messages that are arriving or uncommitted, in each of three lanes */
    MEMORY_UNSAVED = 16,      /* messages that no checkpoint has written yet */
    MEMORY_PUBLISHES = 8,     /* messages that are not committed yet */
    MEMORY_DELIVERIES = 6,    /* With the buffers of the output, a delivery takes up to three times its size. */
    MEMORY_READS = 4,         /* With its conversions and the output, a large read takes up to four times its size. */
    MEMORY_RETAINED = 16,     /* A retained message is either in its page or in the output. */
    MEMORY_BLOCKS = 6,        /* what has been read from segments, and is cached */
    MEMORY_CLEANER = 12,      /* the keys and marks of a stream that is being compacted */
    MEMORY_PEER = 8,          /* large deliveries and reads on their way to one other node */
    MEMORY_LINKS = 8,         /* messages that shovels and federation links hold */
    MEMORY_TRANSACTIONS = 16, /* Open transactions may exceed this until memory is short. */
    MEMORY_RATES = 4,         /* the detailed rates between channels, exchanges and queues */
    MEMORY_HTTP = 8,          /* listings and exports that have not been sent yet */
    MEMORY_SOCKETS = 6,       /* the kernel's buffers in each direction, beyond those that a connection begins with */
};

/* Returns the bytes that each of so many shards may use for a purpose. A watermark of 0 means that there is no bound. */
static inline uint64_t memory_budget_bytes(uint64_t watermark, enum memory_share share, unsigned shards)
{
    return watermark ? watermark / 64 * share / shards : UINT64_MAX >> 8;
}

#endif
