/* The queue of a named subscription to a topic, which JMS and STOMP clients share. Its name comes from the client ID and
 * the subscription's name, and its arguments record what it receives.
 *
 * Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_PROTOCOL_TOPIC_SUBSCRIPTION_H
#define WARREN_NODE_PROTOCOL_TOPIC_SUBSCRIPTION_H

#include "node/protocols/rules/declare.h"

struct topic_subscription {
    struct slice queue, exchange, key;
    bool is_durable;
};

/* Appends the name of the queue, which may be too long for one. `client_id` is NULL for a subscription of all clients. */
void topic_subscription_put_name(struct buf *out, bool is_durable, const struct slice *client_id, struct slice name);

/* Plans the next change towards a queue for this topic: nothing, its declaration, or the deletion of a subscription of the
 * same name with another topic or other filters. The topology must be current, and the client's permissions to bind and
 * read the queue must have been checked. `arguments` has the filters and any other arguments of the queue. It is extended,
 * and the plan borrows it. The caller closes the plan whatever the result. */
enum rule_result topic_subscription_plan(struct principal *p, const struct topic_subscription *wanted,
                                         struct buf *arguments, struct declare_plan *plan, struct refusal *refusal);

/* Returns true if the subscription with this queue has the same selector and no-local as the queue `arguments`. */
bool topic_subscription_has_filters(const struct queue_record *queue, struct slice arguments);

/* Returns the AMQP 1.0 address that the subscription with this queue was created for. Its data is NULL for any other queue. */
struct slice topic_subscription_address(const struct queue_record *queue);

#endif
