/* Finds client connections by their name, in constant time. Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_SHARD_CONNECTION_LOOKUP_H
#define WARREN_NODE_RUNTIME_SHARD_CONNECTION_LOOKUP_H

#include "node/runtime/shard/shard.h"

/* Like shard_next_connection(), but yields only the connections whose name has this hash_slice(). */
bool shard_next_connection_named(struct shard *s, uint64_t name_hash, uint64_t *cursor, struct shard_connection_info *info);

/* Returns that hash for a session of the shard. */
uint64_t shard_session_name_hash(const struct session *session);

#endif
