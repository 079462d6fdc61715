/* The messages into and out of exchanges, which connections count, and the messages that exchanges hold for a delay,
 * which the leader of the exchange's Raft group knows. Thread: a request's, the sampler's, or the one for peers. */
#ifndef WARREN_NODE_HTTP_STATS_EXCHANGE_STATS_H
#define WARREN_NODE_HTTP_STATS_EXCHANGE_STATS_H

#include "node/http/stats/stat_table.h"
#include "node/http/stats/tallies.h"

#define EXCHANGE_STATS_QUESTION "exchange rows"

/* Returns this node's counters for the scope's vhost and name. The caller closes them. */
struct tallies exchange_counts_here(const struct stat_query *query);
/* Likewise, for the exchanges that have dropped unroutable messages. A detail is the counted vhost and name. */
struct tallies exchange_drops_here(const struct stat_query *query);
/* Its rows have the vhost and the name of an exchange. */
stat_source exchange_stats_here;
/* Returns a new table with the rows of all nodes, or NULL if the request wants no statistics. */
struct stat_table *exchange_stats_everywhere(struct request *r, struct stat_scope scope);
/* Gives an exchange its statistics from that table, which may be NULL. */
void exchange_stats_put(struct stat_table *table, json_t *exchange);

#endif
