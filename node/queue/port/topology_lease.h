/* A shard routes a message only under a lease: the meta group's promise that it answers no change which the shard lacks
 * until a certain time (docs/internals/decisions/0072-lagging-nodes.md). Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_TOPOLOGY_LEASE_H
#define WARREN_NODE_QUEUE_PORT_TOPOLOGY_LEASE_H

#include "node/queue/client/backend.h"

struct broker;
struct question;

struct topology_lease {
    uint64_t until_ms; /* It covers the messages that arrived before this time. */
    uint64_t index;    /* It takes effect when the shard has applied this topology index. */
    /* If not 0, this is no promise: the meta group is out of reach, and these nodes, one bit each, know of no later
     * change either. It covers only queues that have a majority among them. */
    uint64_t leaderless_nodes;
};

/* Implements `judge_route` of struct backend. */
enum route_currency topology_lease_judge_route(void *self, const struct route *route, uint64_t arrived_ms, bool is_repeat);

/* Implements `await_route` of struct backend. */
void topology_lease_await_route(void *self, struct backend_channel *c, const struct route *route);

/* Ends such a wait at its deadline, and frees `q`. */
void topology_lease_time_out(struct question *q);

/* Gives the shard a lease that its node has obtained. */
void topology_lease_take(struct broker *b, struct topology_lease lease);

/* Answers the channels whose message is covered now. Call it in every turn. */
void topology_lease_turn(struct broker *b);

/* Returns true if the shard has needed a lease since the last call, or is waiting for one. */
bool topology_lease_take_demand(struct broker *b);

/* Returns true if a channel has begun to wait, or a lease can take effect. */
bool topology_lease_has_work(const struct broker *b);

#endif
