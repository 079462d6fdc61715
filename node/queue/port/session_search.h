/* Finds the sessions of a shard through its indexes, for listings. Sessions are borrowed until the shard's next step.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_SESSION_SEARCH_H
#define WARREN_NODE_QUEUE_PORT_SESSION_SEARCH_H

#include "node/queue/port/connection_index.h"

struct session;

/* Returns false to end the search. */
typedef bool session_found(void *arg, const struct session *session);

/* Calls `found` for the sessions of this user or vhost, for all that have not logged in yet, and perhaps for a few others.
 * Returns false if `found` has. */
bool session_search_by_name(const struct broker *b, enum connection_key key, struct slice name, session_found *found, void *arg);

/* Returns the session whose channel has this port, or NULL. */
const struct session *session_search_by_port(const struct broker *b, uint64_t port);

/* Returns the session with this token if it has declared an exclusive queue, or NULL. */
const struct session *session_search_by_owner(const struct broker *b, uint64_t token);

#endif
