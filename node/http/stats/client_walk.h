/* Walks those client connections of this node that a scope (stat_table.h) concerns, in slices that do not hold up their shard.
 *
 * Indexes find them by a connection's or a channel's name, by a user, by a vhost, by an exchange, and by the scope's IDs. The
 * readers of a stream have no index; a cheap test picks them from the connections of the vhost.
 * If there are very many candidates, the walk passes over all connections instead.
 *
 * Thread: a request's, the sampler's, or the one for peers. Visitors run on the shards. */
#ifndef WARREN_NODE_HTTP_STATS_CLIENT_WALK_H
#define WARREN_NODE_HTTP_STATS_CLIENT_WALK_H

#include "node/http/state/shards.h"
#include "node/http/stats/flows.h"

/* The kinds of scopes, beside those of flows.h. With FLOW_QUEUE, the IDs are the ports of the queue's consumers. */
#define SCOPE_CONNECTION "connection"
#define SCOPE_USER "user"
#define SCOPE_OWNERS "owners" /* The IDs are the tokens of the owners of exclusive queues. */

/* Like each_connection(). It may also visit connections that have none of the scope's IDs. */
void client_walk_visit(const struct stat_query *query, unsigned at_once, connection_visit *visit,
                       void (*after)(struct shard *s, void *arg), void *arg);

/* The connection that a lister is called for. */
struct client_rows {
    struct shard *shard;
    struct shard_connection_info connection;
    uint64_t position; /* The lister's cursor within the connection, which starts at 0. */
    json_t *rows;      /* The lister appends to it. */
    uint64_t queue;    /* The scope's. 0 stands for all, and UINT64_MAX for one that does not exist. */
    long channel;      /* The scope's. -1 stands for all. */
};

/* Returns false if it has stopped because client_rows_are_full(). It is then called again, unless the connection has closed. */
typedef bool client_lister(struct client_rows *c);

/* Returns false if the lister would find nothing of this queue in the session. */
typedef bool client_test(const struct session *session, uint64_t queue);

/* Passes the rows that `list` makes of each connection to `sink`. `uses_queue` may be NULL. */
void client_walk_list(const struct stat_query *query, client_lister *list, client_test *uses_queue, struct sink sink);

static inline bool client_rows_are_full(const struct client_rows *c)
{
    return json_array_size(c->rows) >= HTTP_SLICE / 4;
}

static inline bool client_rows_want_queue(const struct client_rows *c, uint64_t id)
{
    return !c->queue || c->queue == id;
}

/* Returns the scope of the queue's consumers. It has IDs if a replica on this node knows the consumers, and they are few. The
 * scope borrows all arguments, and the caller closes `ids`, which starts zeroed. */
struct stat_scope client_walk_scope_of_consumers(struct http *h, struct slice vhost, struct slice queue, struct buf *ids);

#endif
