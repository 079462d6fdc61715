/* Where a shovel's progress is kept: one item of internal state for each shovel (router/internal_state.h).
 *
 * The value is a JSON object. This module knows its members "serial", "vhost" and "name"; a static shovel has no
 * "vhost". node/sites/links/shovel/progress.h has the others. Every replica enforces two rules:
 *
 * - A new value has the next serial. If two nodes run a shovel for a moment, only one of them can count.
 * - The item is deleted with the shovel's parameter, so a new shovel of the same name starts from the beginning.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_SHOVEL_PROGRESS_H
#define WARREN_ROUTER_SHOVEL_PROGRESS_H

#include "router/internal_state.h"

enum { SHOVEL_PROGRESS_NAME_SIZE = 64, SHOVEL_PROGRESS_CONFLICT = 409 /* a reply code */ };

/* Writes the name of a shovel's item. `vhost` is empty for a static shovel. */
void shovel_progress_name(struct slice vhost, struct slice shovel, char name[static SHOVEL_PROGRESS_NAME_SIZE]);

/* Returns true if `item` may be set. Otherwise fills `r` with 404 if the shovel is deleted, or 409 if the serial is not
 * the next one. Accepts every item that is no shovel's progress. */
bool shovel_progress_may_set(const struct topology *t, const struct registry_item *item, struct topology_result *r);

/* Deletes the progress of the shovels that are deleted if `key`, a parameter or a vhost, is cleared. Call it before. */
void shovel_progress_forget(struct topology *t, const struct registry_item *key);

#endif
