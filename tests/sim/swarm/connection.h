/* An AMQP 0-9-1 connection of a swarm client: real bytes through a real session, without a socket.
 *
 * It connects to a random node and reconnects after any error. Channel 1 is the owner's. Channel 2 is in confirm mode
 * and publishes messages of the history, recording their confirms, nacks and returns. */
#ifndef WARREN_TESTS_SIM_SWARM_CONNECTION_H
#define WARREN_TESTS_SIM_SWARM_CONNECTION_H

#include "node/formats/amqp/method.h"
#include "tests/sim/swarm/amqp10_gateway.h"
#include "tests/sim/swarm/stomp_gateway.h"
#include "tests/sim/swarm/swarm.h"

enum { OWNER_CHANNEL = 1, PUBLISH_CHANNEL = 2 };

struct received {
    uint64_t tag;
    struct message *message;
    bool is_status_check; /* about a half message, not the message itself */
    int64_t occurrence_ms; /* x-schedule-time, or 0 */
    struct delivery seen; /* key, x-death and delivery count */
};

/* Any of them may be NULL. */
struct connection_handlers {
    void (*method)(void *owner, const struct amqp_method *method);
    void (*message)(void *owner, const struct received *received);
    void (*body)(void *owner, uint64_t tag, struct slice body); /* instead, for messages outside the history */
    void (*confirmed)(void *owner, struct message *message);
    void (*nacked)(void *owner, struct message *message);
    void (*answered)(void *owner, bool is_ack); /* instead of both, for one publish at a time outside the history */
    void (*closed)(void *owner);
};

struct unconfirmed {
    struct message *message; /* NULL once it has been answered */
    bool is_decision;        /* the commit or rollback of the half message */
};

struct connection {
    struct swarm *s;
    unsigned vhost;
    const struct connection_handlers *handlers;
    void *owner;
    uint8_t only_node; /* set by the owner; 0: any */
    bool speaks_stomp; /* through `gateway`; the owner sets it before the first tick */
    struct stomp_gateway gateway;
    bool may_speak_amqp10; /* set by the owner */
    bool speaks_amqp10;    /* through `amqp10` */
    struct amqp10_gateway amqp10;

    struct list link;
    unsigned number; /* unique in the run; changes with every reconnect */
    uint8_t node;    /* 0: not connected */
    uint16_t shard;
    bool ready, closing, blocked;
    bool has_published;
    bool reads_slowly; /* The session's output waits for the socket most of the time. */
    bool is_transactional; /* The owner has sent tx.select, and publishes on its own channel. */
    uint64_t retry_ms, opened_ms;
    struct broker_connection *broker;
    struct session *session;
    struct buf input;

    struct unconfirmed *publishes; /* by confirm tag - 1 */
    size_t publish_count, publish_capacity, first_unconfirmed;

    struct received incoming;
    bool incoming_is_return;
    uint64_t body_left;
    struct buf body;
};

void connection_init(struct connection *c, struct swarm *s, unsigned vhost, const struct connection_handlers *handlers,
                     void *owner);
void connection_close(struct connection *c);

/* Connects if necessary, and exchanges bytes with the session. */
void connection_tick(struct connection *c);
void connection_drop(struct connection *c);    /* as if the socket broke */
void connection_goodbye(struct connection *c); /* with connection.close */

void connection_send(struct connection *c, uint16_t channel, const struct amqp_method *method);
void connection_send_empty(struct connection *c, uint16_t channel, unsigned number);
void connection_publish(struct connection *c, struct message *message);
void connection_decide(struct connection *c, struct message *half_message);
size_t connection_unconfirmed(const struct connection *c);

#endif
