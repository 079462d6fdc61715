/* Bounds the kernel's buffers for a set of sockets. A container pays for them, and Linux lets each grow to several MiB.
 * See docs/internals/decisions/0063-memory-account.md.
 *
 * A receive buffer grows only while the budget has room. None is made smaller, because the kernel would then drop data
 * that it has invited. The unsent bytes of a socket are limited to a part of the budget that falls as more sockets write.
 *
 * Every socket can still fill the buffers that it begins with. So the owner also measures them, and evicts sockets if a
 * crowd holds too much.
 *
 * Thread: the loop's. No function fails: an option that the kernel lacks is not used. */
#ifndef WARREN_NODE_NET_SOCKET_BUFFERS_H
#define WARREN_NODE_NET_SOCKET_BUFFERS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

struct net_socket;

enum {
    NET_UNSENT_BYTES_MIN = 32 << 10, /* A socket may always have this much that the kernel has not sent. */
    NET_EVICTED_BYTES_MIN = 8 << 10, /* A socket that holds less is not worth closing. */
};

enum net_direction { NET_INPUT, NET_OUTPUT, NET_DIRECTIONS };

struct net_buffer_budget {
    uint64_t share_bytes;                /* of each direction. The owner may change it. */
    uint64_t grown_bytes;                /* by which the receive buffers exceed their first size */
    uint64_t held_bytes[NET_DIRECTIONS]; /* at the last measurement */
    uint64_t flushed_bytes;              /* by sockets about to close. The kernel may keep them, so this falls slowly. */
    uint64_t halved_at_ms;
    struct list holders;                 /* the sockets that are not read, or that have written */
    unsigned holder_count, measured_count;
};

/* A socket's part. Only socket_buffers.c uses it. */
struct net_buffers {
    struct net_buffer_budget *budget; /* NULL: the socket has none. */
    struct list link;
    uint32_t first_size, size; /* of the receive buffer; 0 if the budget does not control it */
    uint32_t unsent_max;       /* 0: the kernel's default */
    uint32_t held_bytes[NET_DIRECTIONS];
    /* The low bits of the socket's counters when its size was read, when its output was empty, and when it was measured. */
    uint32_t sized_at_bytes, empty_at_bytes, measured_at_bytes;
    bool is_locked, is_far, is_stuck, is_flushing, must_reset;
};

/* The budget needs no closing, but must outlive its sockets. */
void net_buffer_budget_init(struct net_buffer_budget *budget, uint64_t share_bytes);
/* Adds a TCP socket that has just been opened. It leaves when it is closed. */
void net_buffer_budget_add(struct net_buffer_budget *budget, struct net_socket *s);
/* Updates `held_bytes`, with one system call for each holder. Call it regularly while `holder_count` is not 0. */
void net_buffer_budget_measure(struct net_buffer_budget *budget, uint64_t now_ms);
/* Calls `evict` with the owners of sockets until they have held so many `bytes` in that direction, and returns their number.
 * Those that have not moved between the last two measurements come first, and among them the largest. `evict` must close
 * the socket. For NET_OUTPUT, that resets the connection, since the kernel would otherwise keep the bytes. */
unsigned net_buffer_budget_evict(struct net_buffer_budget *budget, enum net_direction direction, uint64_t bytes,
                                 void (*evict)(void *self));

/* Lets a socket that will be closed soon exceed its part, because the kernel delivers its bytes after the close, and the
 * owner cannot. Such sockets may take the share once more. It may call `drained` or `progressed`. */
void net_socket_flush_before_close(struct net_socket *s);
/* Returns what the kernel held for the socket at the last measurement. */
uint64_t net_socket_held_bytes(const struct net_socket *s);

/* Limits the unsent bytes of a TCP socket. One with a budget does that itself. */
void net_limit_unsent(int fd, uint32_t bytes);

#endif
