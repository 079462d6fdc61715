/* The two ends of a connection, by its name or as a shard knows it. Any thread, if not said. */
#ifndef WARREN_NODE_HTTP_STATE_ENDS_H
#define WARREN_NODE_HTTP_STATE_ENDS_H

#include <jansson.h>

#include "node/runtime/shard/shard.h"

/* "127.0.0.1:40312 -> 127.0.0.1:5672" as peer_host, peer_port, host, port. */
void connection_put_ends(json_t *o, const char *name);
/* A channel, and whose it is; new. Thread: the shard's. */
json_t *channel_details(struct shard *s, const struct shard_connection_info *c, uint16_t number);

#endif
