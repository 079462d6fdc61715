/* Asks the HTTP auth backend and the LDAP directory about the wills that a Raft group is about to route.
 *
 * Messages are routed in order, so the wills are checked in batches, and the wait is bounded. Only a refusal discards a
 * will: it was allowed at CONNECT, and an outage is when subscribers need it most. Thread: the group's shard. */
#ifndef WARREN_NODE_QUEUE_LEADER_WILL_BACKENDS_H
#define WARREN_NODE_QUEUE_LEADER_WILL_BACKENDS_H

#include "node/access/auth/outside.h"
#include "node/queue/machine/effect.h"

struct host;

/* Returns AUTH_NO if the first of these unrouted messages is a will that a backend refuses, AUTH_UNKNOWN if it has to
 * wait for replies, and otherwise AUTH_YES. The routing's reader must have read the contents. */
enum auth_word will_backends_check(struct host *h, const struct effect *records, size_t count);

/* Collects the replies that have arrived. Returns true while routing has to wait for more. */
bool will_backends_poll(struct host *h);

/* Frees the state when the host stops leading. */
void will_backends_close(struct host *h);

#endif
