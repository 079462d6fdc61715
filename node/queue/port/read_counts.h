/* Deliveries from streams, and their acks. Readers are not part of any replicated state, so each shard counts for its
 * own clients, from the start of the node to the deletion of the stream.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_PORT_READ_COUNTS_H
#define WARREN_NODE_PORT_READ_COUNTS_H

#include "node/queue/client/backend.h"

struct broker;

/* Implements backend.count_reads(). */
void backend_count_reads(void *self, uint64_t stream, const struct backend_reads *reads);

/* Walks the streams that were read on this shard. Start with *cursor = 0. Returns NULL at the end. */
const struct backend_reads *read_counts_next(const struct broker *b, size_t *cursor, uint64_t *stream);

/* Forgets the streams that have left the topology. */
void read_counts_prune(struct broker *b);

void read_counts_close(struct broker *b);

#endif
