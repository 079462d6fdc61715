/* A client that speaks AMQP 1.0, directly or over a WebSocket. node/queue/client/session.h says how to use it.
 *
 * What the rest of the node calls a session is a connection in AMQP 1.0. Its sessions are listed as channels. */
#ifndef WARREN_NODE_AMQP10_SESSION_CONNECTION_H
#define WARREN_NODE_AMQP10_SESSION_CONNECTION_H

#include <stdatomic.h>

#include "node/protocols/websocket/websocket.h"
#include "node/queue/client/session.h"

/* The WebSocket subprotocols of AMQP 1.0, for struct websocket_settings. */
extern const char *const amqp10_subprotocols[];

/* The settings of one kind of listener. docs/reference/configuration.md explains the keys. */
struct amqp10_settings {
    const char *default_vhost;
    const char *anonymous_user, *anonymous_password; /* NULL: the mechanism ANONYMOUS is not offered. */
    uint32_t session_max, link_max;                  /* Of a connection, at most 65535; of a session. */
    uint32_t link_credit, incoming_window;           /* What a publishing client is given. */
    uint32_t connection_max;                         /* 0: no limit. */
    atomic_uint *connections;                        /* Shared by all shards. Used only if there is a limit. */
    const struct websocket_settings *websocket;      /* NULL: AMQP over TCP. */
    bool activemq_conventions;

    /* Called on the connection's thread for its first address of version 1. The slices are borrowed. May be NULL. */
    void (*on_old_address)(void *arg, struct slice user, struct slice vhost, struct slice address);
    void *on_old_address_arg;
};

enum amqp10_detection { AMQP10_DETECTED, AMQP10_NOT_DETECTED, AMQP10_UNDECIDED };

/* Decides from the first bytes on an AMQP port whether the client speaks AMQP 1.0. */
enum amqp10_detection amqp10_connection_detect(struct slice first_bytes);

/* The settings and `backend` must outlive the connection. `peer` is "HOST:PORT -> HOST:PORT", and is copied. */
struct session *amqp10_connection_create(const struct session_settings *settings, const struct amqp10_settings *amqp10,
                                         const struct backend *backend, const char *peer, bool peer_is_loopback,
                                         uint64_t now_ms);

/* --- Listings. They accept a session of any protocol, and their results borrow until its next call. --- */

struct amqp10_session_info {
    uint16_t channel;
    uint32_t handle_max, next_incoming_id, incoming_window, next_outgoing_id, remote_incoming_window;
    size_t unsettled;
};

struct amqp10_link_info {
    uint32_t handle;
    struct slice name, address, queue;
    bool is_incoming;    /* The client sends. */
    uint8_t settle_mode; /* enum amqp10_sender_mode */
    uint64_t message_size_max;
    uint32_t delivery_count, credit, unconfirmed;
};

/* Returns the client's container ID. Its data is NULL for other protocols. */
struct slice amqp10_connection_container(const struct session *session);
/* Walk the sessions, and the links of one session. Start with *cursor = 0. Return false at the end. */
bool amqp10_connection_next_session(const struct session *session, size_t *cursor, struct amqp10_session_info *info);
bool amqp10_connection_next_link(const struct session *session, uint16_t channel, size_t *cursor,
                                 struct amqp10_link_info *info);
/* Returns the number of links in all sessions, or 0 for a connection of another protocol. */
size_t amqp10_connection_link_count(const struct session *session);

#endif
