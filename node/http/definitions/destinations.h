/* Finds the queues and exchanges to which the broker itself sends messages, for example as dead letters. An import
 * completes these destinations before anything that feeds them.
 *
 * Objects of the same name in different vhosts count as one, which errs on the safe side.
 *
 * Pure; any thread. Lifetime: destinations_init() .. destinations_close(). All arguments are borrowed. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_DESTINATIONS_H
#define WARREN_NODE_HTTP_DEFINITIONS_DESTINATIONS_H

#include <jansson.h>

#include "base/slice.h"

/* The keys of these objects are "queue NAME" and "exchange NAME". */
struct destinations {
    json_t *routes;  /* for each exchange, the keys of what is bound to it */
    json_t *found;   /* the destinations */
    json_t *missing; /* what was not imported, or lacks one of its bindings */
};

/* Finds the destinations in two definitions documents together. Malformed entries are ignored. */
void destinations_init(struct destinations *d, const json_t *file, const json_t *existing);
void destinations_close(struct destinations *d);

/* Adds the exchanges that may lose their alternate exchange through the `changed` policies. Their new bindings may be
 * meant to take its messages. */
void destinations_add_rerouted(struct destinations *d, const json_t *existing, const json_t *changed);

/* `kind` is "queue" or "exchange". */
bool destinations_include(const struct destinations *d, const char *kind, struct slice name);
void destinations_note_missing(struct destinations *d, const char *kind, struct slice name);

/* Returns true if no destination is missing. */
bool destinations_are_complete(const struct destinations *d);
/* Returns true if nothing is missing that the messages of a shovel with these settings can reach. */
bool destinations_are_complete_for(const struct destinations *d, const json_t *shovel);

/* Returns true if the definition of a policy names a destination. */
bool destinations_are_named_by(const json_t *definition);

#endif
