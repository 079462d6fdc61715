/* What the listeners of Kafka's protocol and the stream protocol advertise, from the configuration.
 *
 * Thread: the main thread, before the node starts. */
#ifndef WARREN_NODE_START_ADVERTISED_H
#define WARREN_NODE_START_ADVERTISED_H

#include "config/config.h"
#include "node/protocols/common/advertised.h"

/* The listeners of one protocol, with or without TLS. It borrows from the configuration. */
struct advertised_list {
    const struct config *config;
    const char (*listeners)[CONFIG_TEXT_MAX], (*advertised)[CONFIG_TEXT_MAX];
    const char *host; /* This and `port` apply to the listeners without an advertised address of their own. */
    int64_t port;
};

/* Return one of the four lists. */
struct advertised_list advertised_list_of_kafka(const struct config *c, bool has_tls);
struct advertised_list advertised_list_of_streams(const struct config *c, bool has_tls);

/* Describes the listener at `index`, which must exist. The result borrows from the configuration. */
void advertised_list_describe(const struct advertised_list *list, int index, struct advertised_listener *listener);

#endif
