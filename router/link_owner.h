/* The owner of a shovel or federation upstream: the user who defined it, and whose permissions its local ends have.
 *
 * The owner is a member of the parameter's stored value, so that both change in one step. Only the node writes that
 * member: it is removed from what clients send and from what they are shown. A link without an owner has the node's own
 * permissions.
 *
 * Pure; any thread. */
#ifndef WARREN_ROUTER_LINK_OWNER_H
#define WARREN_ROUTER_LINK_OWNER_H

#include <jansson.h>

#include "base/slice.h"

#define LINK_OWNER_KEY "x-owner"
#define SCHEDULE_COMPONENT "schedule"

/* Says whether parameters of this component define links. */
bool link_is_component(struct slice component);

/* Says whether they have an owner. Besides links, schedules do. */
bool parameter_has_owner(struct slice component);

/* Returns a new copy of a link's value with this owner, or without one if `owner` is empty. An upstream set is a list:
 * there, each entry gets the owner. */
json_t *link_with_owner(const json_t *value, struct slice owner);

/* Returns the owner, borrowed from `value`. It is empty if there is none. */
struct slice link_owner(const json_t *value);

#endif
