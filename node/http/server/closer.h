/* Lingering close (node/system/net/linger.h) for the sockets of libmicrohttpd, which closes them as soon as the last response
 * is written. A client that is still sending would get a reset in place of that response.
 *
 * Has a thread of its own. Lifetime: closer_open() .. closer_close(), after all daemons have stopped. */
#ifndef WARREN_NODE_HTTP_SERVER_CLOSER_H
#define WARREN_NODE_HTTP_SERVER_CLOSER_H

struct closer;

struct closer *closer_open(void);

/* Keeps the connection of the non-blocking socket `fd` open until it has lingered. The caller still closes `fd`.
 * Does nothing if the process has no descriptor left. Any thread. */
void closer_linger(struct closer *c, int fd);

/* Closes the remaining connections at once. */
void closer_close(struct closer *c);

#endif
