/* The memory of a connection's commands that are not committed yet. Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_UNCOMMITTED_H
#define WARREN_NODE_QUEUE_PORT_UNCOMMITTED_H

#include <stdint.h>

struct broker_connection;

/* Returns the bytes that the connection's ports keep until their Raft groups have applied them. */
uint64_t broker_connection_uncommitted_bytes(const struct broker_connection *c);

#endif
