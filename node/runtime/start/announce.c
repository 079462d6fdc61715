#include "node/runtime/start/announce.h"

#include <string.h>

#include "node/system/net/net.h"

void announce_ready(const struct node *node)
{
    const struct node_settings *settings = node_settings(node);
    const struct node_listeners *listeners = node_listener_addresses(node);
    for (size_t i = 0; i < listeners->count; i++) {
        const struct net_entrance *entrance = &settings->entrances[i];
        if (!entrance->tls || entrance->speaks != SHARD_SPEAKS_AMQP) continue;
        const char *address = listeners->addresses[i] + (*listeners->addresses[i] == ':');
        logger_printf(settings->logger, LOG_INFO, -1, "node tls_listener text=\"started TLS (SSL) listener on %s%s\"",
                      strchr(address, ':') ? "" : "[::]:", address);
    }
    /* Some programs wait for the semicolon too. */
    logger_printf(settings->logger, LOG_INFO, -1, "node ready text=\"Server startup complete; the node is ready\"");
}
