/* The kinds of pending messages. A message is pending from the time at which a Raft group decides to send it until its
 * targets have accepted it (docs/internals/forwarding.md). The state machine and the leader follow the same table.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_PENDING_KIND_H
#define WARREN_NODE_QUEUE_PENDING_KIND_H

#include "node/queue/machine/effect.h"

/* The kinds that follow those of enum dead_letter_reason. The values are stored in manifests. In their effects, `text` is
 * the counted vhost and the counted exchange. */
enum {
    PENDING_DELAYED = 4,      /* It continues from its exchange when its delay is over. */
    PENDING_HISTORY = 5,      /* a copy for a new binding: to queue `details`, or to the exchange if that is 0 */
    PENDING_COMMITTED = 6,    /* a half message whose transaction is committed */
    PENDING_ABANDONED = 7,    /* a half message whose status checks got no answer: to its dead-letter exchange */
    PENDING_STATUS_CHECK = 8, /* The exchange's name is that of the queue, and `details` is half_question(). */
    PENDING_OUTCOME = 9,      /* the reply to a commit or a rollback; `details` is an enum half_outcome */
    PENDING_MOVED = 10,       /* It goes to another queue unchanged (move.h). The names are empty. */
    /* For the next two, `details` is the publisher's mqtt_client_hash(). */
    PENDING_MQTT_PUBLISHED = 11, /* a will, or a publish that is retained or has QoS 2: to its exchange */
    PENDING_MQTT_RETAINING = 12, /* such a message on its way to the group that retains it */
    PENDING_MQTT_COPY = 13,      /* a retained message for a new subscription's queue; `details` is mqtt_copy_value() */
    PENDING_MQTT_DEPARTURE =
        14, /* tells a shared queue that a session has ended; `details` is its mqtt_client_hash() */
    /* These are variants of the first two kinds of MQTT. */
    PENDING_MQTT_STORING = 15,  /* It is only to be retained. A twin goes to its exchange. */
    PENDING_MQTT_REFUSED = 16,  /* It was refused for the sake of some queues, and goes to the others. */
    PENDING_MQTT_TARGETED = 17, /* It keeps the queues that it had at its publish. */
    PENDING_CONTROL = 18,       /* the outcome of a transaction, or a check of it; it is only ever in a control lane */
    /* These go to the parking queue of their source (queues/parking.h), from feature level 16 on. The names are empty. */
    PENDING_OVER_LIMIT = 19,  /* It has exceeded a delivery limit that nobody has set. */
    PENDING_TURNED_DOWN = 20, /* Its consumer could not pass it on. */
    PENDING_RESUMED = 21,     /* It is sent on from the parking queue whose name it has in place of an exchange's. */
    PENDING_KINDS
};

/* Where the message comes from. This decides how the leader composes it. */
enum pending_origin {
    PENDING_FROM_DEAD_LETTER,
    PENDING_FROM_EXCHANGE,
    PENDING_FROM_TRANSACTION,
    PENDING_FROM_MOVE,
    PENDING_FROM_MQTT
};

/* What happens if a target queue is full and rejects publishes. */
enum pending_if_full {
    IF_FULL_DISCARD,
    IF_FULL_WAIT,
    IF_FULL_WAIT_ALWAYS,         /* It also waits if the target would drop its oldest message instead. */
    IF_FULL_BY_STRATEGY,         /* It waits if its source queue dead-letters at least once. */
    IF_FULL_WAIT_OR_DEAD_LETTER, /* It waits unless the target dead-letters what it rejects. */
    IF_FULL_WAIT_IF_PERSISTENT,  /* The same, but a transient message is discarded. */
};

/* What happens if the message has no target, or if its targets have been deleted. */
enum pending_if_missing {
    IF_MISSING_DISCARD,
    IF_MISSING_RETURN,         /* It returns to its source queue, if it has one. */
    IF_MISSING_AWAIT_EXCHANGE, /* It waits while its exchange does not exist. */
    IF_MISSING_BY_STRATEGY,    /* It waits for a binding if its source queue dead-letters at least once. */
    IF_MISSING_PARK,           /* Its only target is the parking queue of its source queue. */
};

enum pending_trait {
    PENDING_MAY_RETRY = 1,      /* It can be scheduled for another attempt, and can have fixed targets. */
    PENDING_WAS_QUEUED = 2,     /* Deduplication has already let it into a queue. */
    PENDING_IS_INTERNAL = 4,    /* The broker has made it, so it is neither counted nor exported. */
    PENDING_DELAYS_CONFIRM = 8, /* Its publisher is confirmed once the message is in its queues. */
    PENDING_WANTS_REPORT = 16,  /* Its source is told when a consumer receives it. */
    PENDING_SKIPS_LONG = 32,    /* It joins no lane that has FORWARD_LONG_LANE messages. */
    PENDING_TO_RETAINED = 64,   /* It goes to the group of the retained messages instead of its exchange. */
    PENDING_IS_PARKED = 128,    /* From feature level 16 on, it is parked instead of discarded if it has no route. */
};

struct pending_kind {
    enum pending_origin origin;
    enum pending_if_full if_full;
    enum pending_if_missing if_missing;
    unsigned traits;
};

/* The kinds that keep their source queue from being deleted as empty, with a bit for each. */
#define PENDING_KEEP_SOURCE (1U << PENDING_MOVED | 1U << PENDING_OVER_LIMIT | 1U << PENDING_TURNED_DOWN)

/* Returns the row of a kind, which must be below PENDING_KINDS. */
const struct pending_kind *pending_kind_of(uint8_t kind);

static inline bool pending_kind_has(uint8_t kind, enum pending_trait trait)
{
    return pending_kind_of(kind)->traits & trait;
}

/* A dead letter takes its vhost and exchange from the settings of its source queue. All other kinds carry their own. */
static inline bool pending_kind_is_dead_letter(uint8_t kind)
{
    return pending_kind_of(kind)->origin == PENDING_FROM_DEAD_LETTER;
}

#endif
