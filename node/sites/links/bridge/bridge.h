/* A link: two connections, one to take messages from and one to give them to, kept up for ever. Shovels and federation
 * links are made of it.
 *
 *     STARTING --both ends ready--> RUNNING <--> FLOW (the destination takes no more at present)
 *        ^  |                          |
 *        |  +---------- fail ----------+
 *        |                v
 *        +--- delay --- WAITING          any --> FINISHED (there is nothing more to do)
 *
 * While only the destination is down, the source stays connected so that its backlog is known. If the source counts
 * returned messages towards a delivery limit, the link also keeps its consumer and the messages that it holds.
 *
 * Sans I/O: the host makes connections and moves bytes between them and the clients. After every input, tick or wish it
 * calls bridge_turn(), the only place where clients come and go.
 *
 * Thread: its host's. Lifetime: bridge_init() .. bridge_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_BRIDGE_H
#define WARREN_NODE_LINKS_BRIDGE_BRIDGE_H

#include "node/sites/links/bridge/lag.h"
#include "node/sites/links/bridge/privilege.h"
#include "node/sites/links/bridge/relay.h"
#include "node/sites/links/bridge/subscription.h"
#include "node/sites/links/bridge/window.h"
#include "node/sites/links/client/client.h"

enum bridge_side { BRIDGE_SOURCE, BRIDGE_DEST };
enum { BRIDGE_SETUP_MS = 300000 /* without a reply while the link is being set up, until it starts again */ };
enum { BRIDGE_DRAIN_MS = 5000 /* for outstanding confirms before a restart */ };
enum {
    BRIDGE_SIDES = 2,
    BRIDGE_CHANNEL = 1,       /* the one that messages travel on, at both ends */
    BRIDGE_RETRY_CHANNEL = 6, /* at the destination, for undeliverable messages */
    BRIDGE_LOOK_CHANNEL = 7,  /* for looks at the source's queue: RabbitMQ's consume-ok may come after a later answer */
};
enum bridge_state { BRIDGE_STARTING, BRIDGE_RUNNING, BRIDGE_FLOW, BRIDGE_WAITING, BRIDGE_FINISHED };
enum bridge_restart_step { RESTART_NONE, RESTART_DRAINING, RESTART_CLOSING };

struct bridge;

struct bridge_host {
    /* Connects a client to where the URI points, and moves its bytes until bridge_host.disconnect(). Trouble is told by
     * client_lost(). */
    void (*connect)(void *self, enum bridge_side side, struct client *client, const struct client_uri *uri);
    /* Takes the client over: it has said connection.close, which stands behind what it had to say before; the host lets
     * it come to its end, and destroys it. */
    void (*disconnect)(void *self, enum bridge_side side);
};

struct bridge_type {
    /* The connection is open: declare what is needed, then bridge_ready(). */
    void (*opened)(struct bridge *l, enum bridge_side side);
    /* What the link does not handle itself: answers, deliveries, returns, closed channels. */
    void (*event)(struct bridge *l, enum bridge_side side, const struct client_event *e);
    /* May be NULL. A connection is lost, or was closed by its server: a look at the reason before the bridge fails. */
    void (*closed)(struct bridge *b, enum bridge_side side, const struct client_event *e);
    void (*running)(struct bridge *l); /* Both ends are ready: consume. Once for each connection to the source. */
};

struct bridge_end {
    struct client *client;         /* NULL: not connected */
    const struct client_uri *uris; /* borrowed; when the connection fails the next one is tried */
    size_t uri_count, uri_at;
    const char *address; /* Borrowed. If it is set, this end speaks AMQP 1.0 (client.h). */
    bool ready;
};

struct bridge {
    const struct bridge_host *host;
    void *host_self;
    const struct bridge_type *type;
    const char *name;  /* of the connections, borrowed */
    uint64_t identity; /* The same wherever this link runs, and no other link's (node/formats/amqp/link_extension.h). */
    uint8_t privilege; /* enum link_privilege */
    struct bridge_end ends[BRIDGE_SIDES];
    struct relay relay;
    struct subscription subscription;
    struct window window;
    uint64_t window_limit;     /* The window does not grow beyond the messages that the link still has to move. */
    uint64_t ack_delay_ms;     /* for which the type delays acks; it counts as part of the round trip */
    uint64_t aside_counted;    /* the total of undeliverable messages when the present consumer was started */
    uint64_t taken_at_replace; /* relay.next when the consumer was last replaced */
    struct stream_source stream;
    bool may_be_stream;         /* The type has set up `stream`. */
    bool refused_offset;        /* The source has refused x-stream-offset. */
    struct stream_fingerprint delivered; /* of the delivery in hand */
    struct block_queue *delivered_blocks; /* likewise: the rest of its body, or NULL */
    uint64_t missing_space;              /* The link starts again only when its files have this much space. */
    bool drops_messages;                 /* The present failure returns all held messages to the source. */
    bool renews_keys;                    /* Dead letters get a new deduplication key (retry_key.h). */
    bool never_parks;           /* It ends by itself, and must not seem complete while a message is undeliverable. */
    bool exchange_varies;       /* Each message names its own exchange at the destination. */
    bool rejected;              /* The present failure of the destination was caused by a message. */
    bool draining;              /* See bridge_drain(). */
    uint8_t restart_step;       /* enum bridge_restart_step */
    const char *restart_reason; /* borrowed */
    uint64_t drain_until_ms;    /* the end of RESTART_DRAINING */
    uint8_t state;              /* enum bridge_state */
    uint8_t ack_mode;           /* enum relay_ack_mode */
    bool failed;                /* The next turn disconnects. */
    bool source_fine;           /* Only the destination has failed. */
    bool taking;                /* The type may consume from the present connection to the source. */
    bool delivered_was_counted; /* as in struct delivery, for the message in hand */
    bool source_counts_returns; /* towards its delivery limit */
    uint64_t reconnect_ms;      /* BRIDGE_NEVER: do not reconnect */
    uint64_t now_ms, restart_at_ms;
    uint64_t setup_ms; /* the last progress while STARTING */
    uint64_t rate;     /* messages a second; 0: as fast as they come */
    uint64_t rate_at_ms, rate_left;
    uint64_t starts;
    uint64_t returned; /* publishes that came back as unroutable */
    uint64_t wake_ms;  /* when the type wants a turn; UINT64_MAX: whenever */
    struct lag lag;
    struct slice
        look_queue; /* of the source, looked at every LAG_LOOK_MS; empty: by nobody, or by the type. Borrowed */
    uint64_t look_at_ms, looked_ms; /* the next look; when the last one was answered, 0: none was */
    uint64_t waiting, passed;       /* in the queue or in hand at that look; by the relay until the last turn */
    bool looked;                    /* `waiting` is from the present connection to the source. */
    uint8_t looks_open;             /* unanswered requests on the look channel */
    uint64_t deliveries, deliveries_at_look, acks_at_look;
    char reason[512]; /* of the last failure */
};
#define BRIDGE_NEVER UINT64_MAX

void bridge_init(struct bridge *l, const struct bridge_type *type, const struct bridge_host *host, void *host_self,
                 uint64_t now_ms);
void bridge_close(struct bridge *l); /* disconnects; nothing is told any more */

void bridge_turn(struct bridge *l, uint64_t now_ms);
uint64_t bridge_deadline_ms(const struct bridge *l);
void bridge_restart(struct bridge *l, const char *why); /* at once, so messages in flight can be repeated */
/* Restarts the link without repeating a message, unless the destination takes more than BRIDGE_DRAIN_MS to confirm.
 * Call it right after a turn, which has set the time. `why` must outlive the link. */
void bridge_restart_gracefully(struct bridge *l, const char *why);

/* Prepares the link's end: it sends nothing more, but still acknowledges what the destination confirms. Closing the link
 * once bridge_is_drained() repeats no message. */
void bridge_drain(struct bridge *l);
bool bridge_is_drained(const struct bridge *l);

/* --- for the types --- */
void bridge_ready(struct bridge *l, enum bridge_side side);
void bridge_fail(struct bridge *l, const char *format, ...) __attribute__((format(printf, 2, 3)));
void bridge_finish(struct bridge *l, const char *why);
bool bridge_is_running(const struct bridge *l); /* Both ends are set up. */
/* Starts the link's consumer, or cancels it. Call these only while bridge_may_forward(). */
void bridge_consume(struct bridge *l, const struct bridge_consumer *consumer);
void bridge_cancel(struct bridge *l);
/* True: pass every delivery to bridge_forward(), bridge_drop() or bridge_set_aside(), because one ack covers all earlier
 * deliveries. That can hold while the destination is down. False: ignore deliveries; they return to the source when the link closes. */
bool bridge_may_forward(const struct bridge *l);
/* So many messages wait at the source, besides those on the way. */
void bridge_looked(struct bridge *l, uint64_t waiting);
/* Publishes to the destination and keeps book. The blocks of the delivery in hand, if any, follow `body`. */
void bridge_forward(struct bridge *l, uint64_t delivery_tag, const struct amqp_method *publish, struct slice properties,
                    struct slice body);
void bridge_drop(struct bridge *l, uint64_t delivery_tag);
/* Treats a message that cannot be forwarded as undeliverable (undeliverable.h). */
void bridge_set_aside(struct bridge *l, uint64_t delivery_tag, const char *reason);
/* Returns true and the offset of the oldest message that is not forwarded yet, if the source is a stream. */
bool bridge_stream_offset(const struct bridge *l, uint64_t *offset);
const struct client_uri *bridge_uri(const struct bridge *l, enum bridge_side side); /* the one in use */
uint64_t bridge_lag_ms(const struct bridge *l, uint64_t now_ms); /* see lag.h; 0 when it has finished */
uint64_t bridge_lag_messages(const struct bridge *l);            /* waiting and on the way, as of the last look */
bool bridge_lag_is_known(const struct bridge *l);                /* false: the source cannot be asked at present */
const char *bridge_state_name(const struct bridge *l);           /* starting, running, flow, terminated */

#endif
