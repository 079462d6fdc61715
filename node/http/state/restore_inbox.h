/* The ranges of a backup that replicas have asked this node for, until the restoring client collects them.
 *
 * Thread: the requests'; shard 0 fills it. Lifetime: restore_inbox_open() .. restore_inbox_close(), while the shards run. */
#ifndef WARREN_NODE_HTTP_STATE_RESTORE_INBOX_H
#define WARREN_NODE_HTTP_STATE_RESTORE_INBOX_H

#include "node/runtime/shard/node.h"
#include "node/sites/standby/standby.h"

enum { RESTORE_INBOX_MAX = 4096 /* ranges. Further ones are dropped, and the replicas ask for them again. */ };

struct restore_inbox;

struct restore_inbox *restore_inbox_open(struct node *node);
void restore_inbox_close(struct restore_inbox *inbox);

/* Moves up to `max` of the oldest ranges to `wanted`, and returns how many. Waits up to `wait_ms` for the first one. */
size_t restore_inbox_take(struct restore_inbox *inbox, struct standby_wanted *wanted, size_t max, unsigned wait_ms);

#endif
