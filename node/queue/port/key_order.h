/* Keeps a publish with a deduplication key behind the earlier acknowledgements of its connection's other channels.
 *
 * Ports are independent, so after a change of leader or under flow control the publish could arrive first. The queue
 * would confirm it, and drop it as a duplicate of the message that the client has already acknowledged.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_KEY_ORDER_H
#define WARREN_NODE_QUEUE_PORT_KEY_ORDER_H

#include "node/queue/port/port_internal.h"

/* Makes the next command of `p` wait until the settlements that `other` has written are applied, if they may free a key.
 * Both ports belong to the same Raft group. */
void key_order_follow(struct port *p, struct port *other);
/* Does that for all other channels of the connection. Call it before a publish with a key is written. */
void key_order_before_publish(struct port *p);
/* Returns whether the chunk that ends with the command `last` must not be sent yet. */
bool key_order_holds(const struct port *p, uint64_t last);
/* Releases the commands that have waited for `p`. Call it when `p->applied` has risen. */
void key_order_applied(struct port *p);
/* Ends all waits of `p` and for `p`, which is being freed. */
void key_order_close(struct port *p);

#endif
