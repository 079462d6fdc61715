/* The shard's cache of replies from external auth backends, for callers that poll it. Thread: the broker's shard. */
#ifndef WARREN_NODE_PORT_OUTSIDE_H
#define WARREN_NODE_PORT_OUTSIDE_H

#include "node/access/auth/outside.h"

struct broker;

/* Returns the reply that was valid at `since_ms` or has arrived later, even if it has expired, or AUTH_UNKNOWN. */
enum auth_word broker_outside_find_since(const struct broker *b, struct slice question, uint64_t since_ms);

#endif
