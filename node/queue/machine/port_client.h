/* Who uses a port: the user and the name of the connection, which browsing and traces show. From feature level 10 on.
 *
 * A client is encoded as the counted user, followed by the connection's name. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_PORT_CLIENT_H
#define WARREN_NODE_QUEUE_PORT_CLIENT_H

#include "node/queue/machine/command.h"

struct queue_machine;

struct port_client {
    struct slice user, connection; /* empty if unknown */
};

/* Appends COMMAND_CLIENT, whose payload is the encoded client. Any thread. */
void command_client_encode(struct chunk_writer *w, const struct port_client *client);
/* The result borrows from `encoded`. Any thread. */
struct port_client port_client_decode(struct slice encoded);

#endif
