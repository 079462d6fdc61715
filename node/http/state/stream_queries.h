/* How a request asks the replicas about streams (node/queue/client/stream_query.h). The caller checks the permissions.
 *
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATE_STREAM_QUERIES_H
#define WARREN_NODE_HTTP_STATE_STREAM_QUERIES_H

#include "node/http/request/request.h"
#include "node/queue/client/stream_query.h"

struct stream_results {
    struct stream_result *items; /* Each holds a reference to its range. */
    size_t count, capacity;
};

/* Sends one query to each Raft group that has one of the streams, and waits for all replies. The groups share `bytes`.
 * Returns false if it has answered the request, because a stream is deleted or unavailable. Always close `results`. */
bool stream_queries_run(struct request *r, struct slice vhost, enum stream_query_kind kind, uint32_t bytes,
                        const struct stream_query_item *items, size_t count, struct stream_results *results,
                        struct answer *a);

void stream_results_close(struct stream_results *results);

#endif
