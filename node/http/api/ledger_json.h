/* The "ledger" objects of the API: how many messages were accepted, and why they have left (docs/operate/monitoring.md).
 *
 * Thread: the request's. Each function returns a new reference. */
#ifndef WARREN_NODE_HTTP_API_LEDGER_JSON_H
#define WARREN_NODE_HTTP_API_LEDGER_JSON_H

#include "node/http/request/request.h"

/* Returns the ledger of one queue. */
json_t *ledger_json_of_queue(const struct queue_stat *stat);

/* Returns the "group_ledgers" of this node: an array with one ledger for each of its replicas. */
json_t *ledger_json_of_replicas(struct http *h);

/* Returns the cluster's totals from the "group_ledgers" of `nodes`, as nodes_everywhere() lists them. Each Raft group
 * counts once, with its most advanced replica, so the totals also hold while a group has no leader. Returns NULL if no
 * node has a ledger, which is the case below feature level 5. */
json_t *ledger_json_of_cluster(struct http *h, const json_t *nodes);

#endif
