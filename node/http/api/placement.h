/* The sizes and rates of Raft groups and nodes, and the planned moves, as JSON. Thread: a request's, or the one that answers
 * other nodes. */
#ifndef WARREN_NODE_HTTP_API_PLACEMENT_H
#define WARREN_NODE_HTTP_API_PLACEMENT_H

#include "node/http/request/request.h"

/* GET /api/cluster/placement */
request_handler api_placement_get;

/* Returns a new object, or NULL if the meta group's leader does not reply. Blocks while that node is
 * asked. The figures are those of node/cluster/control/usage.h, and null where they are not known.
 *
 *     "groups": [{"group", "leader", "placement", "queues", "bytes", "write_rate"}]   the queue groups
 *     "nodes":  [{"id", "name", "cores", "bytes", "capacity", "write_rate", "led_rate", ...}]
 *     "moves":  [{"group", "kind", "state", "reason", "from", "to", "bytes", "seconds"}]   absent just after an election */
json_t *placement_report(struct http *h);

/* The same, but NULL unless this node leads the meta group. */
json_t *placement_report_here(struct http *h);

/* Returns true, and writes why, if the other nodes are known to have no room for the node's replicas. Blocks like
 * placement_report(). */
bool placement_forbids_leaving(struct http *h, uint8_t node, char *reason, size_t size);

#endif
