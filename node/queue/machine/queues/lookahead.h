/* Fair keys and selectors look past only a limited number of messages whose groups are busy. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_LOOKAHEAD_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_LOOKAHEAD_H

#include "node/queue/machine/queues/private.h"

/* Returns true if removing a ready message can uncover another one, so that a delivery attempt must follow. */
static inline bool lookahead_is_limited(const struct queue *q)
{
    return q->groups && (q->fair || q->selections);
}

#endif
