/* Messages into and out of exchanges. New each. */
#ifndef WARREN_NODE_HTTP_STATS_EXCHANGE_STATS_H
#define WARREN_NODE_HTTP_STATS_EXCHANGE_STATS_H

#include "node/http/request/request.h"

json_t *exchange_counts_here(struct http *h);                      /* {vhost: {name: [in, out]}} */
json_t *exchange_stats_here(struct http *h, const struct view *v); /* {vhost: {name: message_stats}} */
/* Returns the sums over all nodes as a new object, or NULL if the request wants no statistics. */
json_t *exchange_stats_everywhere(struct request *r);
/* Gives the exchanges their message_stats from these sums, which may be NULL. */
void exchange_stats_put(json_t *total, json_t *exchanges);

#endif
