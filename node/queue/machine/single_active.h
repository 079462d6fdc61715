/* Which consumer of a queue is its single active consumer, for listings. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_SINGLE_ACTIVE_H
#define WARREN_NODE_QUEUE_MACHINE_SINGLE_ACTIVE_H

#include "node/queue/machine/queue_machine.h"

/* Returns true if the queue delivers to one consumer at a time, and then fills `active` in constant time. It is zeroed if
 * no consumer is active. */
bool queue_machine_single_active(const struct queue_machine *m, uint64_t queue, struct consumer_stat *active);

#endif
