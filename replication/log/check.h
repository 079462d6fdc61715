#ifndef WARREN_REPLICATION_LOG_CHECK_H
#define WARREN_REPLICATION_LOG_CHECK_H

struct log;

/* Stops the process if the log violates an invariant (docs/internals/invariants.md). Changes nothing.
 * Only tests call it, on the shard's thread and between turns. */
void wal_check(const struct log *l);

#endif
