/* The arguments of queues and consumers. An argument that Warren knows either takes effect or is refused.
 *
 * Thread: the session's. `arguments` is always a valid field table, and `queue` is used in the refusal's text. */
#ifndef WARREN_NODE_RULES_ARGUMENTS_H
#define WARREN_NODE_RULES_ARGUMENTS_H

#include "node/protocols/rules/access.h"

/* Checks the types and ranges of a new queue's arguments, and that the queue's type supports them. */
enum rule_result arguments_check_queue(struct principal *p, struct slice queue, struct slice arguments,
                                       struct refusal *refusal);

/* Refuses the arguments of a new exchange that exceed a bound of Warren. The topology reduces or ignores such values,
 * because older versions have stored them. Never waits. */
enum rule_result arguments_check_exchange_bounds(struct slice type, struct slice arguments, struct refusal *refusal);

/* Checks the segment size and filter size of a new stream, after arguments_check_queue(). Never waits. */
enum rule_result arguments_check_stream_sizes(struct slice arguments, struct refusal *refusal);

/* Refuses a repeated declaration that asks for a dead-letter strategy, deduplication or a number of replicas that
 * `queue` does not have. The topology does not compare these arguments, and an omitted one is accepted. Never waits. */
enum rule_result arguments_check_in_force(const struct principal *p, const struct queue_record *queue,
                                          struct slice arguments, struct refusal *refusal);

/* Appends the `given` arguments of a stream that is declared again to `table`, but takes from its `current` ones what
 * differs without effect: the same age in another unit, and the filter size. */
void arguments_align_stream(struct buf *table, struct slice given, struct slice current);

struct consumer_arguments {
    int32_t priority;
    bool has_timeout;
    uint64_t timeout_ms;
    bool identify;         /* x-message-identity */
    struct slice selector; /* It borrows from the arguments. Empty: none. */
};

/* Checks and reads the arguments of a consumer on a queue that is not a stream. Never waits. */
enum rule_result arguments_read_consumer(const struct principal *p, struct slice queue, struct slice arguments,
                                         struct consumer_arguments *consumer, struct refusal *refusal);

/* Returns false unless `text` consists of decimal digits and fits into *number. */
bool arguments_parse_digits(struct slice text, int64_t *number);

/* Appends the arguments of a stream to `table`, for protocols that pass them as text. `find` is called with each
 * argument's name, such as "x-max-age", and returns false if the client did not give it. Digits become integers. */
void arguments_put_stream(struct buf *table, bool (*find)(void *arg, const char *name, struct slice *text), void *arg);

#endif
