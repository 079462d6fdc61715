/* The queues in which Warren parks messages that cannot go on (docs/internals/decisions/0070-parking.md).
 *
 * They are ordinary durable queues with reserved names. The name alone says whose messages a queue holds, also after
 * that source is deleted, and permissions on the queue are those on its source.
 *
 * Pure; any thread. */
#ifndef WARREN_ROUTER_PARKING_H
#define WARREN_ROUTER_PARKING_H

#include "router/queue_settings.h"
#include "router/topology.h"

#define PARKING_QUEUE_PREFIX "amq.dlq."
#define PARKING_EXCHANGE_PREFIX "amq.dlq-exchange."
/* It serves the sources that cannot have a parking queue of their own. Only administrators can use it. */
#define PARKING_SHARED_QUEUE "amq.dlq-other"

/* The bound of a parking queue that has no length limit of its own. */
enum { PARKED_MESSAGES_MAX = 1000000, PARKED_BYTES_MAX = 1 << 30 };

enum parking_source_kind { PARKING_NO_SOURCE, PARKING_OF_QUEUE, PARKING_OF_EXCHANGE, PARKING_OF_OTHERS };

struct parking_source {
    enum parking_source_kind kind;
    struct slice name;
};

/* Returns the source of the parking queue `name`, and borrows from `name`. The kind is PARKING_NO_SOURCE for any other
 * queue. If a parking queue has one of its own, both have the same source. */
struct parking_source parking_source_of(struct slice name);

/* Returns true for the name of a parking queue. */
bool parking_is_queue(struct slice name);

/* Returns the name of the parking queue of `source`. It may be written to `space`, which must be empty. */
struct slice parking_queue_name(struct parking_source source, struct buf *space);

/* Completes the `settings` that the arguments and policies have given `queue`, from feature level 16 on. A parking
 * queue gets its bound. Any other queue parks what it would discard only for lack of a setting. `has_strategy` and
 * `has_delivery_limit` say whether somebody has set those. */
void parking_apply_defaults(const struct queue_record *queue, bool has_strategy, bool has_delivery_limit,
                            struct queue_settings *settings);

#endif
