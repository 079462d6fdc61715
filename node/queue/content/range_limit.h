/* Limits how much a reader has to decompress for one range of a stream. A reader with a filter can pass over a whole
 * range in one turn of its shard, and 128 KiB of zstd batches can hold 4 GiB. Pure; any thread. */
#ifndef WARREN_NODE_PROTOCOL_RANGE_LIMIT_H
#define WARREN_NODE_PROTOCOL_RANGE_LIMIT_H

#include "replication/store/run.h"

enum { RANGE_SMALL_BYTES = 2 << 20 };

/* Returns the size of the range plus that of its largest batch after decompression. Batches that cannot exceed
 * RANGE_SMALL_BYTES may be left out. `counts_sub_batches` is false for the stream protocol, whose clients decompress them. */
uint64_t range_memory(struct part range, bool counts_sub_batches);

/* Returns the size of the stream protocol's compressed sub-batches after decompression, with the same exception. It counts
 * no further than a Kafka request reads. */
uint64_t range_sub_batch_bytes(struct part range);

/* Returns the number of offsets that the range's batches span, which is 0 if it has none. */
uint64_t range_offsets(struct part range);

/* Returns NULL if the range is within the limit. Otherwise it returns a new range with the first batches, which the
 * caller unrefs, and sets `*end` to the offset after them. */
struct blob *range_limit(struct part range, bool counts_sub_batches, uint64_t *end);

#endif
