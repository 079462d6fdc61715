/* Which items of the registry have changed lately, so that a cache can drop only what depends on them.
 *
 * This is not replicated state. Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_REGISTRY_CHANGES_H
#define WARREN_ROUTER_REGISTRY_CHANGES_H

#include "router/registry.h"

enum { REGISTRY_CHANGES_KEPT = 256 };

/* An item that was created, changed or removed. The slices are borrowed for the call. */
typedef void registry_change_visitor(void *arg, enum registry_kind kind, struct slice vhost, struct slice name);

/* Visits the changes since registry_version() was `*version`, and advances that to the present. Returns false, and visits
 * none, if they are not all known: the caller must then assume that everything has changed. The version 0 is never known. */
bool registry_changes_follow(const struct topology *t, uint64_t *version, registry_change_visitor *visit, void *arg);

/* --- For the router --- */

/* Raises registry_version() for a change of this item. */
void registry_changes_note(struct topology *t, const struct registry_item *item);
/* Frees the changes, and raises registry_version() for a change of everything. */
void registry_changes_forget(struct topology *t);

#endif
