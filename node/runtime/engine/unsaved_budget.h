/* The memory of a shard's caches, above all of the messages that no checkpoint has written yet.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_ENGINE_UNSAVED_BUDGET_H
#define WARREN_NODE_RUNTIME_ENGINE_UNSAVED_BUDGET_H

#include <stdint.h>

struct engine;

/* Gives the unsaved messages of all shards at most `free_bytes`, above a minimum. The other caches follow in proportion. */
void engine_fit_caches(struct engine *e, uint64_t free_bytes);

#endif
