/* Reads a stream's newest batches from the buffers in which they wait for their write (run.h). A reader at the end of a
 * stream then waits for neither the writer's thread nor the reader's. Thread: the store's shard. */
#ifndef WARREN_REPLICATION_STORE_RUN_UNWRITTEN_H
#define WARREN_REPLICATION_STORE_RUN_UNWRITTEN_H

#include "replication/store/run.h"

enum { RUN_UNWRITTEN_READ_MAX = 64 << 10 }; /* bytes. The shard leaves larger copies to the reader's thread. */

/* Returns a reference to the piece that run_fetch() will find once the batches are written, without looking at times.
 * Returns no blob if the offset is written already or not appended yet, or if more than RUN_UNWRITTEN_READ_MAX is unwritten. */
struct part run_read_unwritten(const struct run *run, uint64_t offset, uint32_t bytes);

#endif
