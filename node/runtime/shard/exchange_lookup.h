/* Finds what closed connections have published to one exchange, in constant time. Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_SHARD_EXCHANGE_LOOKUP_H
#define WARREN_NODE_RUNTIME_SHARD_EXCHANGE_LOOKUP_H

#include "node/runtime/shard/shard.h"

/* Fills `info` as shard_next_closed_exchange() does. Returns false if they have published nothing to it. */
bool shard_find_closed_exchange(const struct shard *s, struct slice vhost, struct slice name, struct session_exchange_info *info);

#endif
