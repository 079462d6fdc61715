/* The last large message or page that a shard has read, for its other consumers. Each Raft group knows it by a key of its
 * own. The shard keeps only one, and only while it is being asked for.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_LEADER_LARGE_CACHE_H
#define WARREN_NODE_QUEUE_LEADER_LARGE_CACHE_H

#include "node/queue/leader/leader_internal.h"

/* Takes a reference to `bytes`, or to equal ones that another group has put. */
void large_cache_put(struct host *h, uint64_t key, struct part bytes);
/* Returns borrowed bytes, or a part without a blob. */
struct part large_cache_get(struct host *h, uint64_t key);
/* Forgets what has not been used for a second. */
void large_cache_tick(struct host *h);
/* Forgets the group's key. */
void large_cache_clear(struct host *h);

#endif
