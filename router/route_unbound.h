/* Recognises an exchange that its application has not set up again after a restart. Pure; reads a topology. */
#ifndef WARREN_ROUTER_ROUTE_UNBOUND_H
#define WARREN_ROUTER_ROUTE_UNBOUND_H

#include "router/topology.h"

/* Returns true if the exchange does not exist, or is non-durable or auto-delete and has no binding. */
bool route_exchange_is_unbound(const struct topology *t, struct slice vhost, struct slice exchange);

#endif
