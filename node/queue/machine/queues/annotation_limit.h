/* What happens when the annotations of returned messages (annotations.h) take too much memory, from feature level 16 on.
 *
 * The queue first gives its AMQP 1.0 consumers one message at a time, and no new one while others wait for a retry. That
 * stops the growth without ever stopping the annotated messages themselves. A consumer that already holds many deliveries
 * can still overrun the limit. Its outcome is then refused as a whole: the consumer is cancelled, or its commit fails.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_ANNOTATION_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_ANNOTATION_LIMIT_H

#include "node/queue/machine/queues/private.h"

/* Returns whether the queue has so many annotations that it slows its consumers. */
bool annotation_limit_slows(const struct queue_machine *m, const struct queue *q);
/* Returns true if the chosen message has to wait for that reason. The choice is then undone, and the delivery is postponed. */
bool annotation_limit_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next);
/* Returns the consumer whose delivery cannot take the annotations in the payload of a COMMAND_MODIFY, or NULL. */
struct consumer *annotation_limit_find_excess(struct queue_machine *m, struct machine_port *port, struct slice payload);
/* If there is such a consumer, this cancels it, releases its deliveries and returns true. The command must then be skipped. */
bool annotation_limit_refuse(struct queue_machine *m, struct machine_port *port, struct slice payload,
                             struct effects *effects);

#endif
