/* Chooses the vhost of a client whose protocol has no field for it.
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_RULES_VHOST_CHOICE_H
#define WARREN_NODE_RULES_VHOST_CHOICE_H

#include "node/protocols/rules/access.h"

struct vhost_choice {
    const char *by_certificate, *by_port; /* The global parameters that map these to vhosts. */
    const char *otherwise;
    bool ignores_colons; /* A user name is never read as VHOST:USER. */
};

/* Replaces `vhost` with the client's vhost, and returns the name to log in with, which borrows from `user`. That may be
 * empty. The choice depends on global parameters, so make it again each time that the login has had to wait. */
struct slice vhost_choose(const struct principal *p, const struct vhost_choice *choice, struct slice user,
                          struct buf *vhost);

#endif
