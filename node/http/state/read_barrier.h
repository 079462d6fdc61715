/* Makes the queue statistics of a request current.
 *
 * A request reads them from this node's replicas, and a follower applies an entry later than its leader. Without the
 * barrier, a queue could appear empty although its messages have been confirmed to their publisher.
 *
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATE_READ_BARRIER_H
#define WARREN_NODE_HTTP_STATE_READ_BARRIER_H

#include "node/http/request/service.h"

/* Waits until this node's replicas have applied every entry that another node had committed before the call.
 *
 * It cannot fail. Monitoring must work in a damaged cluster, so it ignores a node that does not reply within 1 second,
 * and returns after 2 seconds even if a replica is still behind. */
void read_barrier_wait(struct http *h);

#endif
