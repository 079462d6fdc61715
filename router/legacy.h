/* The feature levels below LEVEL_OLDEST_PEER at which the meaning of a topology command has changed.
 *
 * No cluster serves clients at these levels. The meta group's log can still hold commands from then, and each must
 * have the result that it had when it was committed. Use this header only where a command is applied, never to decide
 * what to propose or send. docs/internals/formats/README.md lists all code that reads old data.
 *
 * Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_LEGACY_H
#define WARREN_ROUTER_LEGACY_H

#include "router/registry.h"

enum {
    LEVEL_OF_STREAMS = 3,      /* A declaration compares the queue type and the arguments of streams. */
    LEVEL_OF_EXCHANGE_IDS = 5, /* Exchanges get IDs, and the broker can declare the event exchange. */
    LEVEL_OF_LINKS = 6,        /* The cluster has an ID, and the progress of shovels is checked. */
    LEVEL_OF_NODE_IDS = 7,     /* The cluster assigns node IDs and records their history. */
    LEVEL_OF_FORK_IDS = 10,    /* A failover skips queue IDs. */
    LEVEL_OF_SAFE_SHRINK = 10, /* Orders and policies leave enough replicas. */
    LEVEL_OF_MQTT = 12         /* Bindings of an MQTT session's queue follow MQTT's rules. */
};

#endif
