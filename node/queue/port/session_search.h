/* Finds the sessions of a shard through its indexes, for listings. Sessions are borrowed until the shard's next step.
 * Those of HTTP requests are never found, because they are not connections.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_SESSION_SEARCH_H
#define WARREN_NODE_QUEUE_PORT_SESSION_SEARCH_H

#include "node/queue/port/connection_index.h"

/* Like use_index_search(). */
bool session_search_by_use(const struct broker *b, uint64_t key, session_found *found, void *arg);

/* Calls `found` for the sessions of this user or vhost, for all that have not logged in yet, and perhaps for a few others.
 * Returns false if `found` has. */
bool session_search_by_name(const struct broker *b, enum connection_key key, struct slice name, session_found *found, void *arg);

/* Returns the session whose channel has this port, or NULL. */
const struct session *session_search_by_port(const struct broker *b, uint64_t port);

/* Returns the session with this token if it has declared an exclusive queue, or NULL. */
const struct session *session_search_by_owner(const struct broker *b, uint64_t token);

#endif
