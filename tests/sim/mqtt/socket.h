/* The connection of an MQTT client. */
#ifndef WARREN_TESTS_SIM_MQTT_SOCKET_H
#define WARREN_TESTS_SIM_MQTT_SOCKET_H

#include "node/protocols/mqtt/session/session.h"
#include "tests/sim/mqtt/packets.h"
#include "tests/sim/swarm/socket.h"

struct sim_socket {
    struct client_socket io;
    struct transcript_connection *record; /* The owner sets it before the first tick. */
    struct session *importer;             /* This and `import` are NULL except after sim_socket_import(). */
    struct backend_channel *import;
};

/* Returns NULL if the node that it has drawn accepts no clients. `settings` must outlive the socket. */
struct sim_socket *sim_socket_open(struct swarm *s, const struct mqtt_settings *settings);

/* Breaks the connection, and records its end. */
void sim_socket_close(struct sim_socket *socket);

/* Passes the input to the session, and each packet of its output to `receive`, which must not close the socket. Returns
 * false once the broker has closed the connection. */
bool sim_socket_tick(struct sim_socket *socket, void (*receive)(void *owner, const struct packet_seen *packet),
                     void *owner);

/* Instead of a CONNECT, sends the command with which an operator's import creates or takes the session. The socket then
 * receives nothing. Returns false if the cluster's feature level is too low. */
bool sim_socket_import(struct sim_socket *socket, const struct mqtt_settings *settings);

#endif
