/* RabbitMQ's plugins: the file enabled_plugins, the names whose features Warren has, and the ports that they open.
 *
 * Warren's features are built in, so naming a plugin only opens its default port or creates the event exchange.
 * Any thread. */
#ifndef WARREN_CONFIG_PLUGINS_H
#define WARREN_CONFIG_PLUGINS_H

#include "config/config.h"

enum { CONFIG_PLUGINS_FILE_MAX = 64 << 10 };

enum config_plugin_port {
    CONFIG_PLUGIN_MANAGEMENT,
    CONFIG_PLUGIN_PROMETHEUS,
    CONFIG_PLUGIN_STREAM,
    CONFIG_PLUGIN_STOMP,
    CONFIG_PLUGIN_WEB_STOMP,
    CONFIG_PLUGIN_WEB_AMQP,
    CONFIG_PLUGIN_MQTT,
    CONFIG_PLUGIN_WEB_MQTT,
    CONFIG_PLUGIN_PORTS
};

/* Returns the name of built-in plugin number `index`, or NULL past the last one. */
const char *config_plugin_name(size_t index);

/* Checks whether the plugin `name`, or a plugin that it depends on, listens on `port`. */
bool config_plugin_needs(const char *name, enum config_plugin_port port);

/* Writes the default address of `port`. Returns false if `c` has its own listener of that kind, or switches it off. */
bool config_plugin_address(const struct config *c, enum config_plugin_port port, char address[CONFIG_TEXT_MAX]);

/* Calls `each` for every name in the file at `path`, in order. A missing file has no names. Returns an error if the
 * file cannot be read or is longer than CONFIG_PLUGINS_FILE_MAX. */
int config_plugins_read(const char *path, void (*each)(void *arg, const char *name), void *arg, struct err *err);

#endif
