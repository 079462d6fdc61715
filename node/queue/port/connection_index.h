/* A shard's connections by user and by vhost, so that a change of the registry visits only those that it concerns.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_CONNECTION_INDEX_H
#define WARREN_NODE_QUEUE_PORT_CONNECTION_INDEX_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/client/use_index.h"

struct broker;
struct broker_connection;

enum connection_key { CONNECTION_BY_USER, CONNECTION_BY_VHOST, CONNECTION_KEYS };

/* It starts zeroed, and holds no memory while it is empty. */
struct connection_index {
    struct map_u64 lists[CONNECTION_KEYS]; /* by the hash of a name */
    uint64_t registry_version;             /* with which the connections were last checked */
    struct use_index uses;
};

/* A connection's position. It starts zeroed. */
struct connection_entry {
    struct list link;
    uint64_t hash; /* 0: It is in no list. */
};

/* Lists the connection under its present user and vhost. One that has none yet is checked at every change. */
void connection_index_update(struct broker_connection *c);
void connection_index_remove(struct broker_connection *c);
/* Implements backend.uses(). */
void backend_uses(void *self, struct use *use, uint64_t key);

/* Has the connections check their access whose user, vhost or permissions have changed since the last call. */
void connection_index_follow_registry(struct broker *b);

#endif
