/* Keeps what the closed connections of each vhost have counted, so that a vhost's counters only rise. A vhost that is created
 * again starts at zero.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_SHARD_CLOSED_VHOSTS_H
#define WARREN_NODE_RUNTIME_SHARD_CLOSED_VHOSTS_H

#include "node/runtime/shard/shard.h"

/* Adds the counters of a session that ends. */
void closed_vhosts_add(struct shard *s, const struct session_info *info);

/* Calls `visit` for this vhost, or for each one if its data is NULL, unless it has had no publishes. The arguments are borrowed. */
typedef void closed_vhost_visit(void *arg, struct slice vhost, const struct session_stats *stats);
void closed_vhosts_visit(struct shard *s, struct slice vhost, closed_vhost_visit *visit, void *arg);

/* Frees all counters. */
void closed_vhosts_close(struct shard *s);

#endif
