/* Replicated state that the cluster keeps for itself, such as its identity and what its links have declared elsewhere.
 *
 * Each item is a global parameter of the registry whose name begins with INTERNAL_STATE_PREFIX. The HTTP API neither shows
 * nor changes these, so definitions do not carry them to another cluster. Older versions would show them: write them from
 * LEVEL_OF_LINKS on only.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_INTERNAL_STATE_H
#define WARREN_ROUTER_INTERNAL_STATE_H

#include "router/json.h"
#include "router/registry.h"

#define INTERNAL_STATE_PREFIX "warren.internal."
/* The node ID follows. */
#define INTERNAL_STATE_STATIC_SHOVELS INTERNAL_STATE_PREFIX "static-shovels."

static inline bool internal_state_name_begins(struct slice name, const char *prefix)
{
    return name.size >= strlen(prefix) && !memcmp(name.data, prefix, strlen(prefix));
}

/* Says whether an item of this kind and name is internal state. */
static inline bool internal_state_is(enum registry_kind kind, struct slice name)
{
    return kind == REGISTRY_GLOBAL_PARAMETER && internal_state_name_begins(name, INTERNAL_STATE_PREFIX);
}

/* Returns the item with this full name, or NULL. */
static inline const struct registry_item *internal_state_find(const struct topology *t, const char *name)
{
    return registry_find(t, REGISTRY_GLOBAL_PARAMETER, (struct slice){0}, slice_str(name), (struct slice){0});
}

/* Returns the command that sets an item to a canonical JSON text, or clears it if `value` is NULL. Borrows both. */
static inline struct topology_command internal_state_command(const char *name, const char *value)
{
    struct slice none = {0};
    if (!value) return registry_clear_command(REGISTRY_GLOBAL_PARAMETER, none, slice_str(name), none);
    return registry_set_command(REGISTRY_GLOBAL_PARAMETER, none, slice_str(name), none, slice_str(value));
}
/* Returns the value of the item with this full name as a new reference, or NULL. */
json_t *internal_state_json(const struct topology *t, const char *name);

#endif
