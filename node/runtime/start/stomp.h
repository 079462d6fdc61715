/* The settings of STOMP and Web STOMP sessions, from the configuration.
 *
 * Thread: the main thread, before the node starts. The configuration and the struct must outlive the node. */
#ifndef WARREN_NODE_START_STOMP_H
#define WARREN_NODE_START_STOMP_H

#include "config/config.h"
#include "node/runtime/shard/shard.h"

/* What the node's settings point to. */
struct stomp_setup {
    struct websocket_settings websocket;
    const char *origins[CONFIG_LIST_MAX + 1];
    atomic_uint connections, web_connections;
};

/* Fills the zeroed `setup`, and the members of `settings` that concern STOMP. */
void stomp_setup_init(struct stomp_setup *setup, const struct config *c, struct node_settings *settings);

#endif
