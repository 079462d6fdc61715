#ifndef WARREN_REPLICATION_STORE_CHECK_H
#define WARREN_REPLICATION_STORE_CHECK_H

struct store;

/* Stops the process if the store violates an invariant (docs/internals/invariants.md). Changes nothing.
 * Only tests call it, on the shard's thread and between turns. */
void store_check(const struct store *store);

#endif
