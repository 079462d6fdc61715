/* The default for failing messages of JMS queues: a delivery limit, and a dead-letter queue for each queue.
 *
 * The dead-letter queue of a queue is its parking queue (parking.h).
 *
 * Pure; any thread. */
#ifndef WARREN_ROUTER_DEAD_LETTER_QUEUE_H
#define WARREN_ROUTER_DEAD_LETTER_QUEUE_H

#include "router/parking.h"

/* A boolean policy key. With "x-" in front it is a queue argument, which other declarations need not repeat. */
#define DEAD_LETTER_QUEUE_KEY "jms-dead-letters"
#define DEAD_LETTER_QUEUE_ARGUMENT "x-jms-dead-letters"

enum { DEAD_LETTER_QUEUE_DELIVERY_LIMIT = 6 /* redeliveries, as in ActiveMQ */ };

/* Returns true if the queue `name` is a dead-letter queue to which this policy key does not apply. */
bool dead_letter_queue_ignores_key(struct slice name, const char *key);

/* Returns true if the queue `name` is a dead-letter queue, `key` is a TTL or a length limit, and a policy with this
 * `pattern` is not meant for dead-letter queues. Operator policies are not asked, because their limits bind everyone. */
bool dead_letter_queue_ignores_limit(struct slice name, const char *key, struct slice pattern);

/* Gives `queue` the default, as far as its arguments and policies have left these `settings` open. Does nothing for a
 * temporary queue, a stream or a dead-letter queue. `has_delivery_limit` is also true for a limit of -1.
 * A queue with a dead-letter exchange gets no delivery limit, because that exchange can discard a message. */
void dead_letter_queue_apply(const struct queue_record *queue, bool has_delivery_limit,
                             struct queue_settings *settings);

/* Returns true if these settings, which have an origin, send dead letters to the queue's own dead-letter queue. The
 * routing key then is the prefix alone, and the queue's name has to be appended. */
bool dead_letter_queue_is_target(const struct queue_settings *settings);

#endif
