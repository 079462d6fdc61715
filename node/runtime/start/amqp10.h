/* The settings of AMQP 1.0 connections, from the configuration.
 *
 * Thread: the main thread, before the node starts. The configuration and the struct must outlive the node. */
#ifndef WARREN_NODE_START_AMQP10_H
#define WARREN_NODE_START_AMQP10_H

#include "config/config.h"
#include "node/runtime/shard/shard.h"

enum { AMQP10_OLD_ADDRESS_USERS_MAX = 1024 }; /* that are logged */

/* What the node's settings point to. */
struct amqp10_setup {
    struct websocket_settings websocket;
    const char *origins[CONFIG_LIST_MAX + 1];
    atomic_uint web_connections;
    struct logger *logger;
    _Atomic uint64_t old_address_users[AMQP10_OLD_ADDRESS_USERS_MAX]; /* The hashes of their names; 0: free. */
};

/* Fills the zeroed `setup`, and the members of `settings` that concern AMQP 1.0. */
void amqp10_setup_init(struct amqp10_setup *setup, const struct config *c, struct node_settings *settings);

#endif
