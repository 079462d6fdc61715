/* What a link may borrow from the node that runs it.
 *
 * A node has rights that the owner of a link need not have: it connects from a loopback address, where brokers admit
 * `guest`, and it can read private keys. No address tells whether it leads back to a node, because a proxy may be in
 * between. So the rules do not depend on the address, and the link also tells the broker that it is unprivileged.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_NODE_LINKS_BRIDGE_PRIVILEGE_H
#define WARREN_NODE_LINKS_BRIDGE_PRIVILEGE_H

#include "node/sites/links/client/uri.h"

struct topology;

enum link_privilege {
    LINK_PRIVILEGED, /* It has no owner, or an administrator of the internal backend. */
    /* Another backend has its owner's tags. They were checked for its key files when the link was set. */
    LINK_EXTERNAL_OWNER,
    LINK_UNPRIVILEGED,
};

/* Returns the privilege of a link with this owner (router/link_owner.h), which may be empty. */
enum link_privilege link_privilege_of(const struct topology *t, struct slice owner);

/* Returns a static text that says why the link must not connect with this URI, or NULL. */
const char *link_privilege_obstacle(enum link_privilege privilege, const struct client_uri *uri);

#endif
