/* Reads a range of a stream's segment (run.h) only if it is small. Thread: the store's shard. */
#ifndef WARREN_REPLICATION_STORE_RUN_SMALL_H
#define WARREN_REPLICATION_STORE_RUN_SMALL_H

#include "replication/store/run.h"

/* Is like run_fetch(), but reads only the index and fails with ERR_BUSY if the range's batches exceed `bytes_max`. */
void run_fetch_small(struct run *run, const struct run_want *want, uint64_t bytes_max, run_fetch_cb ready, void *arg);

#endif
