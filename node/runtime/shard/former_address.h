/* Tells whether data without a stored location, such as that of release 89d7b1b4, is still on its server.
 *
 * Thread: the main thread, before the shards run. */
#ifndef WARREN_NODE_SHARD_FORMER_ADDRESS_H
#define WARREN_NODE_SHARD_FORMER_ADDRESS_H

#include "node/runtime/engine/engine.h"

/* Returns true if `listen` (cluster.listen) covers the last address that the meta group has recorded for `node`, and false
 * if that is uncertain. `engine` is that of shard 0, and is open. Reads the meta group's log from the disk. */
bool former_address_is_local(const struct engine *engine, uint8_t node, const char *listen);

#endif
