#ifndef WARREN_NODE_QUEUE_PORT_CHECK_H
#define WARREN_NODE_QUEUE_PORT_CHECK_H

struct broker;

/* Stops the process if a port of the shard violates an invariant (docs/internals/invariants.md). Changes nothing.
 * Only tests call it, on the shard's thread and between turns. */
void ports_check(const struct broker *b);

#endif
