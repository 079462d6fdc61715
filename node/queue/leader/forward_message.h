/* What is sent for a message that a group forwards, and where it goes: a dead letter, a moved or replayed message, a
 * delayed message that is due, or what comes of a half message. Both forwarding protocols use this.
 *
 * A message is described by its EFFECT_DEAD_LETTER. Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_FORWARD_MESSAGE_H
#define WARREN_NODE_LEADER_FORWARD_MESSAGE_H

#include "node/formats/message/parked.h"
#include "node/queue/client/backend.h"
#include "node/queue/leader/death.h"
#include "node/queue/machine/ledger.h"

struct host;

struct forward_message {
    const struct effect *record;
    struct slice stored;   /* Its content before it was composed. */
    int64_t routing_steps; /* that selectors have taken (router/route_limit.h) */
    struct buf annotated;  /* Its content, if consumers have added annotations. */
    struct buf prepared;   /* Its content, if jms_dead_letter.h has changed it. */
    struct buf parked;     /* Its properties, if parking.h has changed them. */
    struct death death;
    struct slice source_name; /* of the queue that a dead letter or a resumed message has left */
    uint8_t detail;           /* enum forward_detail; routing sets it unless it is FORWARD_DETAIL_WAITS */
    bool lacks_route;         /* It is parked for that reason, so the topology must be a confirmed one. */
    bool is_first_arrival;    /* It is sent on, and has been in no queue but its parking queue. */
    bool composed;  /* false: its headers do not parse, or the dead-letter settings of its queue are unknown */
    bool former;    /* a dead letter whose queue, or the queue's dead-letter exchange, has been removed */
    uint64_t owner; /* the ID of its vhost; for a delayed message, perhaps of its exchange */
};

/* Composes the message. `record` and `content` are borrowed until forward_message_close(). */
void forward_message_open(struct forward_message *m, struct host *h, const struct effect *record, struct slice content);
void forward_message_close(struct forward_message *m);

enum forward_way { FORWARD_WAY_FOUND, FORWARD_WAY_LATER, FORWARD_WAY_NONE, FORWARD_WAY_UNFINISHED, FORWARD_WAY_UNDECLARED };

/* Routes the message by this shard's topology. FORWARD_WAY_FOUND: `route` has at least one target. FORWARD_WAY_LATER: it
 * has no route yet, or a limit holds it back, and it must be tried again. FORWARD_WAY_NONE: it is to be discarded for `reason`.
 * FORWARD_WAY_UNFINISHED: its selectors need another turn, and no later message may be routed before it.
 * FORWARD_WAY_UNDECLARED: it is to be parked, and must be tried again after parking_declare(). */
enum forward_way forward_message_route(struct forward_message *m, struct host *h, struct route *route,
                                       enum removal_reason *reason);

/* Fills `publish`, which borrows from `m`. Deduplication applies once, where a client publishes, so the result has no
 * producer sequence, and it has ENQUEUE_JUDGED if the message has been in a queue before. */
void forward_message_publish(struct forward_message *m, struct publish *publish);

/* How long a message without a route waits before the next attempt. */
uint32_t forward_retry_ms(const struct host *h);

#endif
