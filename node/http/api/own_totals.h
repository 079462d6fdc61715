/* The totals of /api/overview from the listings: for a caller who sees only some vhosts, or while queues have no leader that replies.
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_API_OWN_TOTALS_H
#define WARREN_NODE_HTTP_API_OWN_TOTALS_H

#include "node/http/request/request.h"

/* Adds `object_totals` to `overview`, and `message_stats` and `queue_totals` if the request's view has them. They count
 * what the listings show to this caller: its own connections and channels, and the objects of its vhosts. */
void own_totals_put(json_t *overview, struct request *r);

/* Adds only `queue_totals`. They come from this node's replicas, and other nodes are asked only about the remaining queues. */
void own_totals_put_queues(json_t *overview, struct request *r);

#endif
