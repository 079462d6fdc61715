/* The definitions that a topology holds, whatever their kind, so that a plan can walk, find and compare them in one way.
 *
 * Pure. Thread: the topology's. A definition borrows its slices from the topology or the command that it came from. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_INVENTORY_H
#define WARREN_NODE_HTTP_DEFINITIONS_INVENTORY_H

#include <jansson.h>

#include "router/registry.h"

/* The kinds before these are those of enum registry_kind. */
enum { DEFINITION_QUEUE = REGISTRY_KIND_COUNT, DEFINITION_EXCHANGE, DEFINITION_BINDING, DEFINITION_KINDS };

struct definition_kind {
    const char *name;
    const char *section; /* of a file */
    const char *detail;  /* what a plan calls that member of the definition, or NULL */
    bool is_global;      /* It belongs to no vhost. */
    bool in_vhost_file;  /* The file of one vhost can have it. */
};
extern const struct definition_kind definition_kinds[DEFINITION_KINDS];

/* The names of one definition. Those of a registry item are as in registry.h. */
struct definition {
    unsigned kind;
    struct slice vhost, name, detail; /* A binding leads from `name` to `detail`. */
    bool to_exchange;
    struct slice routing_key, arguments; /* of a binding */
};

/* Returns the definition that a command sets, declares or binds. */
struct definition definition_of_command(const struct topology_command *c);
/* Returns the command that deletes the definition. */
struct topology_command definition_deletion(const struct definition *d);
/* Returns the queue or exchange to which a binding leads. */
struct definition definition_destination(const struct definition *binding);
/* Returns a new object with the kind and the names. */
json_t *definition_json(const struct definition *d);

/* A JSON object can serve as a map from definitions. The first takes over `value`; the second borrows, or returns NULL. */
void definition_map_set(json_t *map, const struct definition *d, json_t *value);
json_t *definition_map_get(const json_t *map, const struct definition *d);

/* Walks the definitions of a kind, without built-in exchanges and internal state. Start with *cursor = 0. */
bool inventory_next(const struct topology *t, unsigned kind, uint64_t *cursor, struct definition *d);
/* Returns the properties of the definition as a new value, or NULL if the topology lacks it. */
json_t *inventory_value(struct topology *t, const struct definition *d);
/* Returns true if a definition of `t` is temporary, or belongs to Warren or to a protocol. No file manages those. */
bool inventory_is_automatic(const struct topology *t, const struct definition *d);

#endif
