/* Moves the bodies that clients leave unread from a shard's pool (output_pool.h) to temporary files, so that stuck and
 * slow clients give up their memory and keep their messages (docs/internals/decisions/0057-large-messages.md).
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_CLIENT_OUTPUT_SPILL_H
#define WARREN_NODE_QUEUE_CLIENT_OUTPUT_SPILL_H

#include "node/queue/client/output_pool.h"

/* The files. Each is mapped into the address space, and is named by its mapping. */
struct output_spill {
    /* Starts to write a file, and later calls output_pool_spilled(). Borrows `bytes` until then. */
    void (*write)(struct output_spill *spill, struct output_pool *pool, struct slice bytes);
    void (*remove)(struct output_spill *spill, struct slice mapped);
    /* Returns true if the file can be read without waiting for the disk. */
    bool (*is_cached)(struct slice mapped);
    /* Removes the pages that have been read from the resident memory. */
    void (*evict)(struct slice mapped);
};

/* Spills the oldest bodies of `source`, one at a time, while they take more than `keep_bytes`. Call it at each tick; a
 * body stays for at least one whole interval. */
void output_pool_spill(struct output_pool *pool, enum output_source source, uint64_t keep_bytes);
/* Ends a write. `mapped` has the same bytes, or is NULL after a failure; the pool then pauses for some ticks. */
void output_pool_spilled(struct output_pool *pool, const uint8_t *mapped);
/* Returns false if the pool has no files, or if its last write has failed. */
bool output_pool_can_spill(const struct output_pool *pool);
/* Returns true if a body of `source` has been spilled within the last few ticks. */
bool output_pool_is_spilling(const struct output_pool *pool, enum output_source source);

#endif
