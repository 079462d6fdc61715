/* Routing with a limit on the work that the selectors of bindings cause. Pure; reads a topology. */
#ifndef WARREN_ROUTER_ROUTE_LIMIT_H
#define WARREN_ROUTER_ROUTE_LIMIT_H

#include "base/map.h"
#include "router/route.h"

enum { ROUTE_SELECTOR_STEPS_MAX = 10000000 }; /* for one message; some tens of milliseconds */
enum { ROUTE_SELECTOR_TURN_STEPS = 2000000 }; /* for each further attempt with a message that needs more */

#define ROUTE_TOO_COSTLY \
    "the selectors of the bindings exceed the work limit for one message; use fewer conditions or shorter headers"

/* Like route_find(), but subtracts the selectors' steps (base/sql.h) from `*steps_left`. If that becomes negative, the
 * remaining selectors count as matches, and no message may be sent along the route. */
bool route_find_within(struct topology *t, const struct route_query *query, struct route *route, int64_t *steps_left);

/* What the selectors have found out about one message. It starts zeroed, and stays valid if the bindings change. */
struct route_progress {
    struct map_u64 tests; /* by the address of the selector */
};

/* Like route_find_within(), for a message that must be routed whatever it costs. Repeat the call in later turns while
 * it leaves `*steps_left` negative. Each call gets further, and can exceed the steps by one LIKE. If `progress` is NULL,
 * this is route_find_within(). */
bool route_continue(struct topology *t, const struct route_query *query, struct route *route,
                    struct route_progress *progress, int64_t *steps_left);
/* Frees the progress, on the topology's thread, and leaves it zeroed. */
void route_progress_close(struct route_progress *progress);

/* route_find() and route_message() return false, with an empty route, beyond ROUTE_SELECTOR_STEPS_MAX. */

#endif
