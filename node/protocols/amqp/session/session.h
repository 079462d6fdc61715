/* Sessions of AMQP 0-9-1. What is done with one stands in node/queue/client/session.h. */
#ifndef WARREN_NODE_SESSION_SESSION_H
#define WARREN_NODE_SESSION_SESSION_H

#include "node/queue/client/session.h"

/* `settings` and `backend` must outlive the session. `peer` is for listings, e.g. "127.0.0.1:40312 ->
 * 127.0.0.1:5672" (copied). */
struct session *session_create(const struct session_settings *settings, const struct backend *backend, const char *peer,
                               bool peer_is_loopback, uint64_t now_ms);

#endif
