/* Decides whether an import takes effect in one step, needs several, or must be refused.
 *
 * The new bindings of destinations normally appear together with the policies (held_changes.h). Too many for one entry
 * come before the policies instead, which is safe unless the policies lift a limit of a destination.
 *
 * Thread: the request's. Lifetime: import_steps_plan() .. import_steps_close(). */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_IMPORT_STEPS_H
#define WARREN_NODE_HTTP_DEFINITIONS_IMPORT_STEPS_H

#include "node/http/definitions/policy_batch.h"

enum { IMPORT_STEP_MAX = 4096 /* new queues and bindings that can take effect together with the policies */ };

struct import_steps {
    bool binds_first; /* The destinations are completed before the policies, and nothing is held. */
    json_t *relays;   /* If so: the set of the names of those queues that have a dead-letter exchange themselves. */
};

/* What is to be imported. All is borrowed. */
struct import_subject {
    struct request *request;
    const json_t *file;
    struct slice vhost;                  /* If its data is not NULL, all of the file belongs there. */
    const struct policy_batch *policies; /* those of the file */
};

/* Fills `steps`, and changes nothing. Returns false and appends to `reason` if the import could lose messages. */
bool import_steps_plan(struct import_steps *steps, const struct import_subject *s, struct buf *reason);

/* Returns true if the binding comes after the other destinations, because its own destination passes messages on. */
bool import_steps_binds_late(const struct import_steps *steps, const json_t *binding);

void import_steps_close(struct import_steps *steps);

#endif
