/* The local socket of a node whose configuration does not set management.socket.
 *
 * It is an abstract Unix socket, so it needs no writable folder, has no path that could be too long, and disappears
 * with the process. Such a socket has no file mode: the server checks every peer with local_default_admits().
 *
 * Its name is `warren/RANDOM/AMQP_PORT/MANAGEMENT_PORT/NODE_NAME`, which warrenctl finds in
 * /proc/net/unix. The random part keeps other users from taking the name first. A port that the node does not have
 * is 0, and a node name that does not fit is left out. */
#ifndef WARREN_NODE_HTTP_SERVER_LOCAL_DEFAULT_H
#define WARREN_NODE_HTTP_SERVER_LOCAL_DEFAULT_H

#include <stdbool.h>

#include "base/err.h"

/* Opens the listening socket, which the caller closes. The addresses are `host:port`, a port, or empty. */
int local_default_listen(const char *node_name, const char *amqp_address, const char *management_address, int *fd,
                         struct err *err);

/* Checks whether the peer of the connection `fd` is root or the node's own user, in the node's own PID namespace.
 * Any thread. */
bool local_default_admits(int fd);

#endif
