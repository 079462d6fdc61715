/* The reserve of file descriptors. A node stops if it cannot open a data file, so clients must not take them all.
 *
 * The kernel gives out the lowest free number. Refusing clients that get one of the highest numbers therefore keeps
 * those for data files and peers, and nothing has to be counted.
 *
 * Thread: any. */
#ifndef WARREN_NODE_SHARD_DESCRIPTORS_H
#define WARREN_NODE_SHARD_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>

struct logger;

enum {
    DESCRIPTORS_RESERVE_DIVISOR = 4, /* The reserve is this fraction of the limit of open files, */
    DESCRIPTORS_RESERVE_MAX = 2048,  /* up to this number. */
    DESCRIPTORS_SCARCE_DIVISOR = 4,  /* Descriptors are scarce if clients have less than this fraction of it left. */
};

enum descriptors_use {
    DESCRIPTORS_MESSAGING, /* AMQP and stream clients get none of the reserve. */
    DESCRIPTORS_LINK,      /* Shovels and federation links get a quarter of it, so that they can still reconnect. */
    DESCRIPTORS_HTTP,      /* HTTP clients get half of it, so that a full node still answers health checks. */
};

/* Returns whether the new descriptor `fd` is outside the part of the reserve that `use` must leave alone. */
bool descriptors_may_keep(int fd, enum descriptors_use use);

/* Returns the number of open descriptors at which the node refuses messaging clients. */
uint64_t descriptors_client_limit(void);

/* Returns whether the node is close to refusing messaging clients. Closed connections then give up their sockets. */
bool descriptors_are_scarce(void);

/* Returns the descriptor that the kernel would give out next, or INT_MAX if there is none. */
int descriptors_next(void);

/* Returns whether a newly accepted client may keep `fd`. If not, the caller closes it. Refusals are logged, at most
 * once in ten seconds. */
bool descriptors_admit(struct logger *logger, int fd, enum descriptors_use use);

#endif
