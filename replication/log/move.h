/* Moves a group's entries to the end of the write-ahead log, so that they do not keep the oldest files in use.
 *
 * Files are recycled from the oldest on. A group that cannot release its entries, for example because it has no leader,
 * would otherwise keep every later file of the shard. Format: docs/internals/formats/log.md.
 *
 * Thread: the shard's. */
#ifndef WARREN_REPLICATION_LOG_MOVE_H
#define WARREN_REPLICATION_LOG_MOVE_H

#include "replication/log/log.h"

/* Appends a copy of all entries of `group`, which replace the originals in one step. The group's state does not change,
 * whenever the node crashes. Blocks to read the entries. Fails as log_entry() does, and then appends nothing. */
int log_move_group(struct log *log, uint32_t group, struct err *err);

#endif
