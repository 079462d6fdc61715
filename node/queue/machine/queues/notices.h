/* The notices of cancelled consumers, which a port is told again after each HELLO.
 *
 * A port usually keeps the newest PORT_CANCELLED_KEPT. A commit relies on those of timeouts, so after a timeout the port
 * keeps all until it has received a later delivery, which proves that it has heard them.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_NOTICES_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_NOTICES_H

#include "node/queue/machine/queues/private.h"

enum { PORT_NOTICES_MAX = 65536 }; /* All replicas must use the same value. */

/* Call it before the notice of a timeout is added with consumer_keep_cancelled(). */
void notices_protect(const struct queue_machine *m, struct machine_port *port);
/* Adds a notice, and forgets older ones only at PORT_NOTICES_MAX. */
void notices_append(struct machine_port *port, struct cancelled what);

/* These implement a block of core/part.h. */
bool notices_exist(const struct queue_machine *m);
void notices_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void notices_restore(struct queue_machine *m, struct reader *r);

#endif
