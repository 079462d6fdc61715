/* Moves the bodies that clients leave unread from a shard's pool (output_pool.h) to temporary files, so that stuck and
 * slow clients release their memory and keep their messages (docs/internals/decisions/0057-large-messages.md).
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_CLIENT_OUTPUT_SPILL_H
#define WARREN_NODE_QUEUE_CLIENT_OUTPUT_SPILL_H

#include "node/queue/client/output_pool.h"

struct output_file;

/* The files (node/queue/port/unread_files.h). */
struct output_spill {
    /* Starts to write a file, and later calls output_pool_spilled(). Borrows `bytes` until then. Equal bodies usually
     * have the same `key`, and may share a file. Returns false if there is no space. */
    bool (*write)(struct output_spill *spill, struct output_pool *pool, struct slice bytes, uint64_t key);
    /* Returns verified bytes of a file, or NULL. They lie in `buffer`, which the caller frees in both cases. */
    const uint8_t *(*read)(const struct output_file *file, size_t offset, size_t size, uint8_t **buffer);
    void (*release)(struct output_file *file);
};

/* Spills the oldest bodies, one at a time, while they take more than `keep_bytes`. Call it at each tick; a
 * body stays for at least one whole interval. */
void output_pool_spill(struct output_pool *pool, uint64_t keep_bytes);
/* Ends a write. `file` has the same bytes, or is NULL after a failure; the pool then pauses for some ticks. */
void output_pool_spilled(struct output_pool *pool, struct output_file *file);
/* Returns false if the pool has no files, or if its last write has failed. */
bool output_pool_can_spill(const struct output_pool *pool);

#endif
