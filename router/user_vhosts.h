/* The vhosts in which one user has permissions, without a walk over those of all users. Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_USER_VHOSTS_H
#define WARREN_ROUTER_USER_VHOSTS_H

#include "router/topology.h"

/* Calls `visit` for each such vhost, in no order, and not at all for an unknown user. It must not change the topology. */
void registry_visit_user_vhosts(const struct topology *t, struct slice user, void (*visit)(void *arg, struct slice vhost), void *arg);

#endif
