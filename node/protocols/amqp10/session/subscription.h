/* Durable and shared topic subscriptions, as JMS clients ask for them. Each is a queue that is named after the link,
 * and bound to the topic. Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_AMQP10_SESSION_SUBSCRIPTION_H
#define WARREN_NODE_AMQP10_SESSION_SUBSCRIPTION_H

#include "node/protocols/amqp10/session/internal.h"

/* Reads which subscription `attach` asks for into `link->subscription`, and its queue into `link->queue_name`. An absent
 * `source` looks up a durable one. Returns false if the name is too long. */
bool amqp10_subscription_read(struct amqp10_link *link, const struct amqp10_attach *attach,
                              const struct amqp10_terminus *source);

/* Checks the client's permissions, and calls topic_subscription_plan() for the link's topic. May wait. `arguments` comes
 * from amqp10_attach_put_arguments(). */
enum rule_result amqp10_subscription_plan(const struct amqp10_link *link, struct buf *arguments,
                                          struct declare_plan *plan, struct refusal *refusal);

#endif
