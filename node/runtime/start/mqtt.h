/* The settings of MQTT and Web MQTT sessions, from the configuration.
 *
 * Thread: the main thread, before the node starts. The configuration and the struct must outlive the node. */
#ifndef WARREN_NODE_START_MQTT_H
#define WARREN_NODE_START_MQTT_H

#include "config/config.h"
#include "node/runtime/shard/shard.h"

/* What the node's settings point to. */
struct mqtt_setup {
    struct websocket_settings websocket;
    const char *origins[CONFIG_LIST_MAX + 1];
    struct certificate_login client_id;
    atomic_uint connections, web_connections;
};

/* Fills the zeroed `setup`, and the members of `settings` that concern MQTT. Errors name the key. */
int mqtt_setup_init(struct mqtt_setup *setup, const struct config *c, struct node_settings *settings, struct err *err);

#endif
