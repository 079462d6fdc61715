/* How long a change of the topology waits for other nodes (docs/internals/decisions/0072-lagging-nodes.md). */
#ifndef WARREN_NODE_QUEUE_LEADER_META_WAIT_H
#define WARREN_NODE_QUEUE_LEADER_META_WAIT_H

#include <stdbool.h>
#include <stdint.h>

struct host;

enum {
    /* A node that has not run, or has not heard the meta group's leader, for this long doubts its topology. Idle nodes
     * do both every GROUP_IDLE_MS. */
    TOPOLOGY_DOUBT_MS = 1150,
    /* A change is answered without a node after this time, so the node doubts its topology by then. */
    TOPOLOGY_LAG_MS = 1200,
    /* A node may route for so long after it has asked for a lease. A new leader has to wait for that, so it is less than
     * the half second that a declaration may take after an election. */
    TOPOLOGY_LEASE_MS = 450,
};

/* Promises `node` that no later change is answered without it for TOPOLOGY_LEASE_MS. Returns false, and promises
 * nothing, if this replica does not lead or the node has been left behind. */
bool meta_wait_grant_lease(struct host *h, uint8_t node);

/* Returns when the next held reply stops waiting for a node, or UINT64_MAX. Call meta_wait_tick() then. */
uint64_t meta_wait_deadline_ms(const struct host *h);

/* Returns true if a reply has waited so long for a node that the next leader, whose wait would begin again, could not give
 * it within an election and half a second. */
bool meta_wait_is_overdue(const struct host *h);

/* Notes when this replica of the meta group last heard its leader. If it is elected next, the wait for that node has
 * begun then. After its election, notes when the leases of earlier leaders end. Call it in every turn. */
void meta_wait_note_leader(struct host *h);

#endif
