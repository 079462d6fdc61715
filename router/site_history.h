/* A primary's history stamp shows that the state from which its standby took over is part of the primary's own history.
 *
 * A Raft group that returns to an older state gives out the same message numbers again. That takes the restart of a server,
 * so the stamp changes whenever the primary serves after one. The stamp is internal state (internal_state.h) and reaches the
 * standby with the definitions. Stamps are compared for equality only, so no clock has to be right.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_SITE_HISTORY_H
#define WARREN_ROUTER_SITE_HISTORY_H

#include "router/json.h"
#include "router/site.h"

/* Returns a new reference to this site's stamp, or NULL if it has none or has resumed since it was written. */
json_t *site_history_own(const struct topology *t);

/* Returns a new reference to the stamp that the other site had in the state that this site took over, or NULL. */
json_t *site_history_inherited(const struct topology *t);

/* If this site's stamp is outdated, appends the encoded topology command that renews it and returns true. */
bool site_history_renew(const struct topology *t, struct buf *command);

#endif
