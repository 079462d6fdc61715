/* A link's consumer at its source.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct .. subscription_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_SUBSCRIPTION_H
#define WARREN_NODE_LINKS_BRIDGE_SUBSCRIPTION_H

#include "node/links/client/client.h"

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
    SUBSCRIPTION_ACTIVE,
};

struct subscription {
    uint8_t state; /* enum subscription_state */
    bool no_ack, adaptive;
    bool unwanted; /* Cancel the consumer as soon as its tag is known. */
    uint16_t prefetch;
    struct buf queue, wanted_tag, arguments;
    struct buf tag; /* of the active consumer */
};

void subscription_close(struct subscription *s);

/* Records what to consume. If a consumer exists already, it stays. */
void subscription_want(struct subscription *s, const struct bridge_consumer *consumer, bool no_ack);
/* Sends basic.qos and basic.consume if a consumer is wanted. The reply has `token`. */
void subscription_start(struct subscription *s, struct client *source, uint16_t channel, uint64_t token);
/* Takes the basic.consume-ok that subscription_start() asked for. */
void subscription_started(struct subscription *s, struct client *source, uint16_t channel, struct slice tag);
/* Cancels the consumer, if there is one. Deliveries that are in flight still arrive. */
void subscription_cancel(struct subscription *s, struct client *source, uint16_t channel);

#endif
