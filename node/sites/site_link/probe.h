/* One request to another site, over connections of its own. It works whether or not this cluster is paired.
 *
 * Thread: any that may block, so no shard's. */
#ifndef WARREN_NODE_SITE_LINK_PROBE_H
#define WARREN_NODE_SITE_LINK_PROBE_H

#include "base/buf.h"
#include "node/sites/site_link/connection.h"
#include "node/sites/site_link/peers.h"

enum { SITE_PROBE_MS = SITE_HANDSHAKE_MS + 2000 /* the longest that a probe takes */ };

/* Sends `request` to all peers at once, and appends the first reply to `reply`. Returns false if there is none. Then
 * `failure` is the one that says most about the other site, and `err` explains it. */
bool site_probe(const struct site_peers *peers, const uint8_t secret[static SITE_SECRET_SIZE], struct slice request,
                struct buf *reply, enum site_failure *failure, struct err *err);

/* Fills `err` with a sentence for the operator, which names the remedy. */
void site_failure_explain(struct err *err, enum site_failure failure, const char *address, const char *detail);

#endif
