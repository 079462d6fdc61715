/* Routing with a limit on the work that the selectors of bindings cause. Pure; reads a topology. */
#ifndef WARREN_ROUTER_ROUTE_LIMIT_H
#define WARREN_ROUTER_ROUTE_LIMIT_H

#include "router/route.h"

enum { ROUTE_SELECTOR_STEPS_MAX = 10000000 }; /* for one message; some tens of milliseconds */
enum { ROUTE_SELECTOR_OWN_STEPS = 2500 };     /* about 50 comparisons */

#define ROUTE_TOO_COSTLY \
    "the selectors of the bindings exceed the work limit for one message; use fewer conditions or shorter headers"

/* Like route_find(), but subtracts the selectors' steps (base/sql.h) from `*steps_left`. If that becomes negative, the
 * remaining selectors count as matches, and no message may be sent along the route. */
bool route_find_within(struct topology *t, const struct route_query *query, struct route *route, int64_t *steps_left);
/* The same for a message that can neither be refused nor wait. Each remaining selector gets ROUTE_SELECTOR_OWN_STEPS, and
 * counts as a match if it needs more. route_find() does so, with ROUTE_SELECTOR_STEPS_MAX. */
bool route_find_beyond(struct topology *t, const struct route_query *query, struct route *route, int64_t *steps_left);

#endif
