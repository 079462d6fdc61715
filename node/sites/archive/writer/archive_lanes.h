/* The threads on which shard 0 writes the archive. Each is started by its first job.
 *
 * Thread: the shard's. The structure must stay valid until the loop has ended. */
#ifndef WARREN_NODE_SHARD_ARCHIVE_LANES_H
#define WARREN_NODE_SHARD_ARCHIVE_LANES_H

#include <stdatomic.h>

#include "node/sites/archive/writer/archive.h"

struct archive_lanes {
    struct uv_loop_s *loop;
    struct executor *executors[ARCHIVE_LANES];
    atomic_bool is_closing;
};

/* `lanes` must be zeroed. */
void archive_lanes_open(struct archive_lanes *lanes, struct uv_loop_s *loop, struct standby *standby);
/* Cancels the requests in progress. Call it when no more jobs can be submitted. Accepts lanes that were never opened. */
void archive_lanes_close(struct archive_lanes *lanes);

#endif
