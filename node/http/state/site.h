/* How a request reads and changes the cluster's part in disaster recovery (node/sites/standby/standby.h).
 *
 * Thread: any that is no shard's. */
#ifndef WARREN_NODE_HTTP_STATE_SITE_H
#define WARREN_NODE_HTTP_STATE_SITE_H

#include "node/http/request/request.h"
#include "node/sites/site_link/site_link.h"
#include "node/sites/standby/standby.h"

struct site_view {
    struct site site;
    struct standby_status status;
    struct site_link_status link; /* of this node */
    const char *refusal;          /* as site_refusal() */
};
void site_view_read(struct http *h, struct site_view *view);

/* Returns the constant reason why this node refuses clients in the site's present role, or NULL. */
const char *site_refusal(struct http *h);
/* Returns the number of messages of all kinds in this node's replicas. */
uint64_t site_held_messages(struct http *h);
/* Returns true if any connected node holds messages. Half messages and delayed messages need no queue, so the topology
 * does not show them. */
bool site_holds_messages(struct http *h);

/* Runs the command and waits for it. If it fails, replies with 409 or 503 and returns false. */
bool site_submit(struct http *h, const struct standby_request *request, struct answer *a);

#endif
