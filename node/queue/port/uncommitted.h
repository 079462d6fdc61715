/* The memory of the commands that are not committed yet. Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_UNCOMMITTED_H
#define WARREN_NODE_QUEUE_PORT_UNCOMMITTED_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct broker_connection;

/* Returns the bytes that the connection's ports keep until their Raft groups have applied them. */
uint64_t broker_connection_uncommitted_bytes(const struct broker_connection *c);
/* Returns the part of them that waits for Raft groups which have been unavailable for MEMORY_TIMEOUT_MS. */
uint64_t uncommitted_stranded_bytes(const struct broker_connection *c);
/* Call it at each tick. While memory is short or publishers wait for it, this drops what closed channels have not been able
 * to send to such groups. Nothing of that was confirmed. */
void uncommitted_tick(struct broker *b);
/* Sets the shard's budget, which has a minimum. Before the first call, there is none. */
void uncommitted_set_budget(struct broker *b, uint64_t bytes);
/* Returns true if the shard's commands exceed that budget, including those of the current turn. */
bool uncommitted_exceeds_budget(const struct broker *b);

#endif
