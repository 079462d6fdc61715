/* Keeps the kernel's buffers for client sockets within the node's memory (node/system/net/socket_buffers.h).
 *
 * They are not resident memory of the process, so they raise no alarm, and blocking publishers would only fill them. They
 * lower what the memory account takes for free instead. If they still take the node close to the memory that it has, it
 * closes the connections that hold most.
 *
 * Thread: the shard's, unless stated. */
#ifndef WARREN_NODE_SHARD_SOCKET_MEMORY_H
#define WARREN_NODE_SHARD_SOCKET_MEMORY_H

#include <stdatomic.h>
#include <stdbool.h>

#include "node/system/net/socket_buffers.h"

struct node;
struct shard;

/* A shard's part. */
struct socket_memory {
    struct net_buffer_budget budget;
    atomic_ullong held_bytes[NET_DIRECTIONS]; /* for other threads */
    atomic_ullong link_bytes[NET_DIRECTIONS]; /* of shovels and federation links. Only shard 0's copy is used. */
};

/* The shard's part must be zeroed. It needs no closing. */
void socket_memory_init(struct shard *s);
/* Measures the shard's sockets, and calls `evict` for each connection that must be closed. Returns true if sockets may
 * fill without any event, so that it must be called again soon. */
bool socket_memory_check(struct shard *s, void (*evict)(void *connection));
/* Notes the last measurement of the budget of the shovels and federation links. Any thread. */
void socket_memory_note_links(struct node *n, const struct net_buffer_budget *budget);
/* Returns what the kernel holds for the node's clients and links in one direction. Any thread. */
uint64_t socket_memory_held_bytes(struct node *n, enum net_direction direction);

#endif
