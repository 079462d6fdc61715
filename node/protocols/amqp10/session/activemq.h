/* ActiveMQ's conventions (node/protocols/rules/activemq.h) in the addresses and messages of JMS clients.
 * Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_AMQP10_SESSION_ACTIVEMQ_H
#define WARREN_NODE_AMQP10_SESSION_ACTIVEMQ_H

#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/rules/activemq.h"

/* Changes a freshly parsed address of a JMS client to what it stands for. It may wait, and can then be called
 * again. Refuses what Warren does not support. */
enum rule_result amqp10_activemq_resolve(struct amqp10_connection *c, struct amqp10_address *address, bool receives,
                                         struct refusal *refusal);

/* Reads the scheduler's properties of `payload`, which is the message in the connection's `received`. If it has a delay,
 * appends a copy of it to `out` that has a delivery time instead. Refuses an invalid delay. Never waits. */
enum rule_result amqp10_activemq_schedule(struct amqp10_connection *c, struct slice payload, struct buf *out,
                                          struct refusal *refusal);

#endif
