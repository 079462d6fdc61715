/* What the other parts may use of the MQTT part, which stores sessions, wills and retained messages.
 *
 * Thread: the machine's. In all functions, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_MQTT_MQTT_H
#define WARREN_NODE_QUEUE_MQTT_MQTT_H

#include "node/queue/machine/core/core.h"

/* Takes a published message for a store of kind ENQUEUE_STORE_RETAINED or ENQUEUE_STORE_ONCE. `port` is NULL if another
 * group has forwarded it. Returns false if it is refused. */
bool mqtt_take(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
               const struct enqueue_store *store, const struct stored *content, struct effects *effects);
/* Notes the stamp of a message that arrives with MQTT details. Returns false if the group has already seen a later
 * connection of its publisher, or the will of its own. */
bool mqtt_note_arrival(struct queue_machine *m, struct slice encoded_details);
/* The port's client is gone, and so are its consumers. */
void mqtt_port_leave(struct queue_machine *m, struct machine_port *port, struct effects *effects);
/* Makes `q` the queue of the port's session. Returns false if the port has none, or the queue is another session's. */
bool mqtt_queue_adopt(struct queue_machine *m, struct machine_port *port, struct queue *q, struct effects *effects);
/* The queue is being deleted. */
void mqtt_queue_dropped(struct queue *q);
/* Takes a PENDING_MQTT_DEPARTURE that was forwarded to `q`. Returns false if `details` are those of a message. */
bool mqtt_take_departure(struct queue_machine *m, struct queue *q, struct slice details, struct effects *effects);
/* Returns how long the queue of a shared subscription is kept without consumers, or MQTT_NEVER_EXPIRES. */
uint32_t mqtt_share_expiry_s(const struct queue *q);
/* Lets the sessions and shared subscriptions last for ever that have the default expiry of version 1.2 and before. Call it when
 * the group reaches the state version of 1.3. */
void mqtt_lift_former_expiry(struct queue_machine *m);
/* Counts an MQTT publish that becomes pending, or ceases to be. Ignores other kinds. */
void mqtt_count_pending(struct queue_machine *m, const struct pending_message *d, bool is_pending);

#endif
