/* Lingering close. A socket that is closed while its peer still writes is reset by the kernel, and the peer may then
 * lose the last frame that was sent to it. So the socket is shut down for writing, and its input is read and discarded
 * until the peer closes it or a time limit is reached.
 *
 * Thread: the loop's. The owner embeds the set, and calls net_linger_close() before the loop ends. */
#ifndef WARREN_NODE_NET_LINGER_H
#define WARREN_NODE_NET_LINGER_H

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

struct uv_loop_s;

enum {
    NET_LINGER_IDLE_MS = 5000,     /* The longest wait for the peer's next byte. */
    NET_LINGER_TOTAL_MS = 30000,   /* The longest wait for a peer that keeps writing. */
    NET_LINGER_SOCKETS_MAX = 1024, /* Beyond this number, the oldest socket is closed early. */
    NET_LINGER_FILES_DIVISOR = 128 /* A set also takes at most this fraction of the process's limit of open files. */
};

/* The sockets that linger in one loop. */
struct net_linger {
    struct uv_loop_s *loop;
    struct list sockets; /* The oldest comes first. */
    size_t count, count_max;
    uint32_t idle_ms, total_ms;
};

/* Initializes an empty set with the limits above. */
void net_linger_init(struct net_linger *set, struct uv_loop_s *loop);

/* Takes over the non-blocking descriptor `fd` and closes it, at once if the peer is gone. Cannot fail. */
void net_linger_add(struct net_linger *set, int fd);

/* Closes all sockets at once. The set may be used again. */
void net_linger_close(struct net_linger *set);

#endif
