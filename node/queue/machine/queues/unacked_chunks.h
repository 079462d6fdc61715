/* A port's unacknowledged deliveries by their numbers, in chunks of consecutive ones. A chunk shrinks when most of its
 * deliveries are settled, so a client that forgets one acknowledgement in a hundred does not keep all chunks whole.
 * private.h declares the lookups.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_UNACKED_CHUNKS_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_UNACKED_CHUNKS_H

#include "node/queue/machine/queues/private.h"

/* Every port with a delivery under way has a chunk, so they are small. */
enum { UNACKED_CHUNK = 64 };

struct unacked_chunk {
    uint64_t omitted; /* a bit for each delivery that has no item any more */
    uint32_t live;
    uint32_t capacity;
    struct unacked_item items[];
};

/* Returns the delivery with this number, which must be one of the chunk's, or NULL if it is not unacknowledged. */
static inline struct unacked_item *unacked_chunk_find(struct unacked_chunk *chunk, uint64_t dseq)
{
    unsigned index = dseq % UNACKED_CHUNK;
    if (chunk->omitted) {
        uint64_t bit = (uint64_t)1 << index;
        if (chunk->omitted & bit) return NULL;
        index -= (unsigned)__builtin_popcountll(chunk->omitted & (bit - 1));
    }
    return chunk->items[index].live ? &chunk->items[index] : NULL;
}

/* Returns the port's first chunk with an ID from *id to last_id, and stores that ID in *id. Returns NULL if there is
 * none. However many deliveries were settled in between, it takes no longer than a walk through all chunks. */
struct unacked_chunk *unacked_chunk_seek(const struct machine_port *port, uint64_t *id, uint64_t last_id);

/* Frees the port's chunk with this ID if it is empty, or shrinks it if that is worthwhile. Nobody may hold its items. */
void unacked_chunk_trim(struct machine_port *port, uint64_t id);

#endif
