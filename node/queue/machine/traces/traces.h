/* What the other parts may use of the traces part: they report what happens to messages (trace.h).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_TRACES_TRACES_H
#define WARREN_NODE_QUEUE_TRACES_TRACES_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/trace.h"

/* Starts, changes or stops the queue's trace, as its settings say. */
void trace_configure(struct queue_machine *m, struct queue *q);

/* The following require that the queue has a trace. */

/* Stops the trace. It stays readable until its records are too old. */
void trace_end(struct queue_machine *m, struct queue *q, enum trace_state state);
/* Appends a record with the current time. */
void trace_add(struct queue_machine *m, struct trace *t, struct trace_record record);
/* `record` is TRACE_ENQUEUED or TRACE_NOT_ENQUEUED, and gets the key, the route and the publisher of the message. */
void trace_arrival(struct queue_machine *m, struct queue *q, const struct stored *content, struct trace_record record);
/* Records an event in which a client takes part. */
void trace_by_client(struct queue_machine *m, struct queue *q, const struct machine_port *port,
                     struct trace_record record);
/* Records that a message has become pending, and lets its end be recorded too. */
void trace_departure(struct queue_machine *m, struct queue *q, struct pending_message *d, uint64_t position);
/* Records that end. The queue may have been deleted since the departure. */
void trace_forwarded(struct queue_machine *m, const struct pending_message *d, uint8_t removal_reason);

#endif
