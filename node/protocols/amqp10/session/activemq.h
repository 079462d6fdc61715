/* ActiveMQ's conventions (node/protocols/rules/activemq.h) in the addresses and messages of JMS clients.
 * Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_AMQP10_SESSION_ACTIVEMQ_H
#define WARREN_NODE_AMQP10_SESSION_ACTIVEMQ_H

#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/rules/activemq_schedule.h"

/* Changes a freshly parsed address of a JMS client to what it stands for. It may wait, and can then be called
 * again. Refuses what Warren does not support. */
enum rule_result amqp10_activemq_resolve(struct amqp10_connection *c, struct amqp10_address *address, bool receives,
                                         struct refusal *refusal);

/* What the scheduler's properties ask for. It starts zeroed. */
struct amqp10_scheduled {
    struct activemq_schedule schedule;
    struct buf payload; /* the message without them; empty if it has none to hide */
    struct buf cron;    /* The schedule borrows from it. */
};

/* Reads the scheduler's properties of `payload`, which is the message in the connection's `received`. A single delay becomes a
 * delivery time. Refuses invalid values. Never waits. Close `out` in either case. */
enum rule_result amqp10_activemq_schedule(struct amqp10_connection *c, struct slice payload, struct amqp10_scheduled *out,
                                          struct refusal *refusal);
/* Frees both buffers. */
void amqp10_scheduled_close(struct amqp10_scheduled *scheduled);

#endif
