/* Durable and shared topic subscriptions, as JMS clients ask for them. Each is a queue that is named after the link,
 * and bound to the topic. Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_AMQP10_SESSION_SUBSCRIPTION_H
#define WARREN_NODE_AMQP10_SESSION_SUBSCRIPTION_H

#include "node/protocols/amqp10/session/internal.h"

/* Reads which subscription `attach` asks for into `link->subscription`, and its queue into `link->queue_name`. An absent
 * `source` looks up a durable one. Returns false if the name is too long. */
bool amqp10_subscription_read(struct amqp10_link *link, const struct amqp10_attach *attach,
                              const struct amqp10_terminus *source);

/* Plans the next change towards a queue for the link's topic: nothing, its declaration, or the deletion of a
 * subscription of the same name with another topic or other filters. The caller closes the plan whatever the result.
 * `arguments` comes from amqp10_attach_put_arguments(). It is extended, and the plan borrows it. */
enum rule_result amqp10_subscription_plan(const struct amqp10_link *link, struct buf *arguments,
                                          struct declare_plan *plan, struct refusal *refusal);

/* Returns true if the subscription with this queue has the same selector and no-local as the queue `arguments`. */
bool amqp10_subscription_has_filters(const struct queue_record *queue, struct slice arguments);

/* Returns the address that the subscription with this queue was created for. Its data is NULL for any other queue. */
struct slice amqp10_subscription_topic(const struct queue_record *queue);

#endif
