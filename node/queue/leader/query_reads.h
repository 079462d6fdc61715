/* Serves stream queries (node/queue/client/stream_query.h) from this replica, or passes them to the leader.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_QUERY_READS_H
#define WARREN_NODE_LEADER_QUERY_READS_H

#include "node/queue/leader/leader_internal.h"

/* Takes over a MAIL_STREAM_QUERY. It replaces the earlier query with the same key. */
void query_reads_serve(struct host *h, struct mail *m);
/* Tries the waiting queries again, and forgets those that are no longer repeated. Call it when streams have been written,
 * and at each tick. */
void query_reads_retry(struct host *h);
/* Drops all queries. */
void query_reads_close(struct host *h);

#endif
