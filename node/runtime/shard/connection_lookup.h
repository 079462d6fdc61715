/* Finds a client connection by its name, in constant time. Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_SHARD_CONNECTION_LOOKUP_H
#define WARREN_NODE_RUNTIME_SHARD_CONNECTION_LOOKUP_H

#include "node/runtime/shard/shard.h"

/* Fills `info` as shard_next_connection() does, for the oldest connection of this name. Returns false if there is none. */
bool shard_find_connection(struct shard *s, struct slice name, struct shard_connection_info *info);

#endif
