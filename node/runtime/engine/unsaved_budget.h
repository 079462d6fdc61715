/* The memory of a shard's caches, above all of the messages that no checkpoint has written yet.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_ENGINE_UNSAVED_BUDGET_H
#define WARREN_NODE_RUNTIME_ENGINE_UNSAVED_BUDGET_H

#include <stdint.h>

struct engine;

/* Derives the budget from `bytes` if that is less than the watermark, until engine_set_memory_watermark() changes the
 * watermark. With 0, it derives from the watermark. The unsaved messages of all shards get at most `free_bytes`,
 * above a minimum, and the other caches follow in proportion. */
void engine_set_unsaved_watermark(struct engine *e, uint64_t bytes, uint64_t free_bytes);

#endif
