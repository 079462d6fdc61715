/* The keys `advertised_listeners` of Kafka's protocol and the stream protocol. Pure; any thread. */
#ifndef WARREN_CONFIG_ADVERTISED_H
#define WARREN_CONFIG_ADVERTISED_H

#include "config/config.h"

/* Writes the last part of the key of the listener at `index` in its list: a name, a number or "default". */
void config_listener_name(const struct config *c, int index, char name[CONFIG_TEXT_MAX]);

/* Returns the entry with that name in a list of listeners or of their advertised addresses, or "". It borrows. */
const char *config_listener_find(const struct config *c, const char (*list)[CONFIG_TEXT_MAX], const char *name);

/* Returns true for the hosts that stand for all of a machine's addresses. `host` has no brackets. */
bool config_host_is_wildcard(struct slice host);

/* Returns ERR_INVALID if an advertised address has no listener, or if no client could connect to it. */
int config_check_advertised(const struct config *c, struct err *err);

#endif
