/* A client's connection to a real session on a random node. Each direction stalls now and then, and loses what is on its
 * way when the connection breaks. */
#ifndef WARREN_TESTS_SIM_SWARM_SOCKET_H
#define WARREN_TESTS_SIM_SWARM_SOCKET_H

#include "node/queue/client/session.h"
#include "tests/sim/swarm/swarm.h"

struct client_socket {
    struct swarm *s;
    uint8_t node; /* 0: not connected */
    uint16_t shard;
    struct broker_connection *broker;
    struct session *session; /* The owner creates and attaches it; the socket destroys it. */
    struct buf input;        /* that the session has not taken yet */
    struct buf output;       /* that the client has not parsed yet; a large frame comes in pieces */
    uint64_t writes_from_ms, reads_from_ms;
    bool blocked;
};

/* Returns false if the node that it has drawn accepts no clients. */
bool client_socket_open(struct client_socket *socket, struct swarm *s);
/* Directs the broker's events to `session`. */
void client_socket_attach(struct client_socket *socket, struct session *session);
/* Breaks the connection. */
void client_socket_close(struct client_socket *socket);

/* Passes the input to the session. Returns its output, or NULL if the client cannot read now. */
const struct buf *client_socket_exchange(struct client_socket *socket);
/* Removes `size` bytes from that output. Returns false once the broker has closed the connection. */
bool client_socket_consume(struct client_socket *socket, size_t size);
/* Ends the session's turn if it runs on `shard`. */
void client_socket_turn_end(struct client_socket *socket, const struct sim_shard *shard);

#endif
