/* A link's consumer at its source.
 *
 * A consumer's prefetch count is fixed, and undeliverable messages use it up. To change or regain it, the link replaces
 * the consumer:
 *
 *     queue:   hold back acks until the old consumer is full; consume; cancel the old one
 *     stream:  cancel the old consumer; consume from the next offset
 *
 * A queue's consumers overlap, because an auto-delete queue would be deleted otherwise. The old one is full meanwhile,
 * because RabbitMQ's quorum queues requeue deliveries that are in flight to a cancelled consumer.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct .. subscription_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_SUBSCRIPTION_H
#define WARREN_NODE_LINKS_BRIDGE_SUBSCRIPTION_H

#include "node/sites/links/bridge/stream_source.h"
#include "node/sites/links/client/client.h"

/* What a link type wants to consume. The slices are copied. */
struct bridge_consumer {
    struct slice queue;
    struct slice tag;       /* empty: the broker chooses one */
    struct slice arguments; /* a field table */
    uint16_t prefetch;      /* 0: no limit */
    bool adaptive;          /* The user has set no prefetch, so `prefetch` is only the initial window. */
};

enum subscription_state {
    SUBSCRIPTION_NONE,
    SUBSCRIPTION_WANTED,   /* basic.consume is still to be sent. */
    SUBSCRIPTION_STARTING, /* basic.consume-ok is outstanding. */
    SUBSCRIPTION_STOPPING, /* basic.cancel-ok is outstanding for a stream's consumer that is being replaced. */
    SUBSCRIPTION_ACTIVE,
    SUBSCRIPTION_FILLING, /* A queue's consumer is to be replaced as soon as it is full. */
};

enum {
    SUBSCRIPTION_TOKEN = 1 << 30, /* of the replies that subscription_answered() takes */
    SUBSCRIPTION_CANCEL_TOKEN,    /* of the basic.cancel-ok for a replaced consumer */
};

struct subscription {
    uint8_t state; /* enum subscription_state */
    bool no_ack, adaptive;
    bool unwanted;  /* Cancel the consumer as soon as the outstanding reply has come. */
    bool replacing; /* STARTING: the consumer `tag` is still there. */
    uint16_t prefetch, next_prefetch;
    uint32_t replacements;
    /* Outstanding replies with SUBSCRIPTION_CANCEL_TOKEN. The next consumer waits for them, because RabbitMQ can answer
     * basic.qos before an earlier basic.cancel. */
    uint32_t cancels;
    uint64_t asked_ms;      /* STARTING: when basic.consume was sent. FILLING: when to stop waiting. */
    uint64_t round_trip_ms; /* the shortest from basic.consume to its reply, plus 1; 0: none was measured */
    struct buf queue, wanted_tag, arguments;
    struct buf tag; /* of the active consumer */
};

void subscription_close(struct subscription *s);

/* Records what to consume. If a consumer exists already, it stays. */
void subscription_want(struct subscription *s, const struct bridge_consumer *consumer, bool no_ack);
/* Cancels the consumer, if there is one. Deliveries that are in flight still arrive. The caller gets the reply, with
 * token 0, and waits for it before it wants another consumer. */
void subscription_cancel(struct subscription *s, struct client *source, uint16_t channel);
/* Begins to replace the active consumer by one with `prefetch`. */
void subscription_replace(struct subscription *s, struct client *source, uint16_t channel,
                          const struct stream_source *stream, uint16_t prefetch, uint64_t now_ms);

/* Sends basic.consume if that is due. `unacked` is the number of deliveries that the link has not acknowledged. */
void subscription_turn(struct subscription *s, struct client *source, uint16_t channel,
                       const struct stream_source *stream, uint64_t unacked, uint64_t now_ms);
/* Takes a reply with SUBSCRIPTION_TOKEN. */
void subscription_answered(struct subscription *s, struct client *source, uint16_t channel,
                           const struct amqp_method *reply, uint64_t now_ms);
void subscription_cancelled(struct subscription *s); /* Takes a reply with SUBSCRIPTION_CANCEL_TOKEN. */

bool subscription_holds_acks(const struct subscription *s);
uint64_t subscription_deadline_ms(const struct subscription *s); /* UINT64_MAX: never */

#endif
