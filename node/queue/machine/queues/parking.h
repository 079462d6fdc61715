/* Messages that leave a queue for its parking queue (router/parking.h) without being dead letters, from feature level 16 on.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_PARKING_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_PARKING_H

#include "node/formats/message/parked.h"
#include "node/queue/machine/queues/private.h"

/* Messages that may wait for a parking queue before their source stops delivering. All replicas must use the same value. */
enum { PARKING_BACKLOG_MAX = 4096 };

/* Takes a message out of the queue, like dead_letter(), and forwards it to the parking queue. `reason` is
 * PARKED_DELIVERY_LIMIT or PARKED_REJECTED. With the second, the message's annotations can replace the headers
 * x-parked-reason and x-parked-destination. */
void queue_park(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                enum parked_reason reason, struct effects *effects);

/* Returns true if the queue has to wait, because its parking queue is full or cannot be declared. */
bool queue_waits_for_parking(const struct queue_machine *m, const struct queue *q);

#endif
