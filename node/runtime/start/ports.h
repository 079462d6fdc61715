/* Where HTTP is heard: the management port, its TLS, metrics. */
#ifndef WARREN_NODE_START_PORTS_H
#define WARREN_NODE_START_PORTS_H

#include "config/config.h"

/* host:port, empty without a port; the management port borrows them. */
struct http_addresses {
    char https[CONFIG_TEXT_MAX + 32], metrics[CONFIG_TEXT_MAX + 32], metrics_https[CONFIG_TEXT_MAX + 32];
};

void ports_fill(struct http_addresses *a, const struct config *c);

/* Whether they can be had, before the node begins: HTTP is opened when clients are already served, who would be cut off
 * again at each attempt while another process has a port. The error names key and address. */
int ports_check_free(const struct http_addresses *a, const struct config *c, struct err *err);

/* Drops a listener for other nodes that nobody has configured, with a warning, if its port is taken. */
void ports_drop_implicit_if_taken(struct config *c);

#endif
