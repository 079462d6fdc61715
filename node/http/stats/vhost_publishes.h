/* The publishes, confirms and unroutable messages of each vhost. Its queues know only their copies, so these are summed over its
 * connections on all nodes, including the closed ones. Thread: a request's, the sampler's, or the one for peers. */
#ifndef WARREN_NODE_HTTP_STATS_VHOST_PUBLISHES_H
#define WARREN_NODE_HTTP_STATS_VHOST_PUBLISHES_H

#include "node/http/stats/stat_table.h"
#include "node/http/stats/tallies.h"

#define VHOST_PUBLISHES_QUESTION "vhost rows"

/* Returns this node's counters, which the caller closes. */
struct tallies vhost_publish_counts_here(const struct stat_query *query);
/* Its rows are named by the vhost and an empty string. */
stat_source vhost_publishes_here;
/* Returns a new table for this vhost, or for all if its data is NULL. Returns NULL if the request wants no statistics. */
struct stat_table *vhost_publishes_everywhere(struct request *r, struct slice vhost);
/* Adds the vhost's counters to its `message_stats`. The table may be NULL. */
void vhost_publishes_add(struct stat_table *table, struct slice vhost, json_t *message_stats);

#endif
