/* Decides from the surveys of the reachable nodes (survey.h) which Raft groups cannot work again by themselves, and which
 * survivor continues each of them. The result does not depend on the order of the surveys, so two nodes that make a plan at
 * the same time never choose different survivors.
 *
 * Pure. Thread: any. */
#ifndef WARREN_NODE_RECOVERY_PLAN_H
#define WARREN_NODE_RECOVERY_PLAN_H

#include <jansson.h>
#include <stdint.h>

/* Returns the reply of GET /api/cluster/recovery (README.md) as a new reference. Borrows `own_topology`,
 * from survey_topology(), and `surveys`, an array of results of survey_node(). */
json_t *recovery_plan(const json_t *own_topology, const json_t *surveys, uint32_t group_count);

/* Returns the node IDs in a JSON array as bits. Anything that is no node ID sets bit 0. */
uint64_t recovery_node_set(const json_t *nodes);

#endif
