/* The basic.get of the HTTP API, which reserves its memory itself. It also reads a paused queue. Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_OPERATOR_GET_H
#define WARREN_NODE_QUEUE_PORT_OPERATOR_GET_H

#include <stdbool.h>
#include <stdint.h>

struct backend_channel;

/* Like `get` of struct backend. Unless `has_reserved`, a large message stays ready, and the reply is REPLY_EMPTY with the
 * message's size as its first count. */
void channel_get_for_operator(struct backend_channel *c, uint32_t group, uint64_t queue, bool has_reserved);

#endif
