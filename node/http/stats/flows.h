/* The messages from channels to exchanges, from exchanges to queues, and from queues to channels. There are no flows
 * unless `management.rates_mode` is `detailed`. Thread: a request's, the sampler's, or the one for peers. */
#ifndef WARREN_NODE_HTTP_STATS_FLOWS_H
#define WARREN_NODE_HTTP_STATS_FLOWS_H

#include "node/http/request/nested_list.h"
#include "node/http/stats/stat_table.h"
#include "node/http/stats/tallies.h"

#define FLOWS_QUESTION "flows"

/* The ends of a flow: the names of its members, and the kinds of a scope. A scope for a channel has no vhost. */
#define FLOW_CHANNEL "channel_details"
#define FLOW_EXCHANGE "exchange"
#define FLOW_QUEUE "queue"

/* Returns this node's counters, which the caller closes. Without a view, they are the sampler's: they have
 * no details, and are limited so that their rates fit their part of the caches. */
struct tallies flow_counts_here(const struct stat_query *query);
/* Its rows are objects with two ends and their `stats`. */
stat_source flows_here;
/* Adds the flows of the scope's object on all nodes to `lists`, which has one list for each other kind of end, in the
 * order above. */
void flows_everywhere(struct request *r, struct stat_scope scope, struct nested_list *const lists[2]);

#endif
