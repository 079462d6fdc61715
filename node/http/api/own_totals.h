/* The totals of /api/overview for a caller who sees only some vhosts. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_API_OWN_TOTALS_H
#define WARREN_NODE_HTTP_API_OWN_TOTALS_H

#include "node/http/request/request.h"

/* Adds `object_totals` to `overview`, and `message_stats` and `queue_totals` if the request's view has them. They count
 * what the listings show to this caller: its own connections and channels, and the objects of its vhosts. */
void own_totals_put(json_t *overview, struct request *r);

#endif
