/* Collects the policies and operator policies of an import, and sets those of a vhost in one step. One at a time, an
 * existing queue could briefly get a limit that it has neither before nor after the import, and lose messages.
 *
 * Thread: the request's. Lifetime: a zeroed struct .. policy_batch_apply(). */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_POLICY_BATCH_H
#define WARREN_NODE_HTTP_DEFINITIONS_POLICY_BATCH_H

#include "node/http/definitions/held_changes.h"
#include "node/http/state/items.h"
#include "node/http/state/lanes.h"

struct policy_batch {
    struct item_update *updates;
    size_t count, capacity;
    json_t *positions;  /* in `updates`, by kind, vhost and name; they are valid until another function is called */
    json_t *refused_in; /* The keys are the vhosts in which a policy was refused; NULL: there is none. */
};

/* Adds a policy, or replaces an earlier one of that name. Takes over `value`, and borrows the slices of `name`.
 * A policy whose value is NULL is to be cleared. */
void policy_batch_add(struct policy_batch *b, struct item_name name, json_t *value);

/* Notes that a policy for this vhost was refused before it could be added. */
void policy_batch_note_refused(struct policy_batch *b, struct slice vhost);

/* An invalid policy may have been meant to exempt a queue from another one. So in a vhost that has queues and an
 * invalid policy for queues, this reports and removes the changed policies that have a limit but no destination. */
void policy_batch_hold_back(struct policy_batch *b, struct request *r, lanes_result *result, void *arg);

/* Returns true if the batch is for a vhost that has queues already, and a new policy, an existing policy or a queue of
 * that vhost names a destination. The batch must then wait until the import has completed those (destinations.h). */
bool policy_batch_needs_bindings(const struct policy_batch *b, struct http *h);

/* Returns a new array with the old and the new value of each policy that the batch changes. */
json_t *policy_batch_list_changes(const struct policy_batch *b, struct http *h);

/* Sets the policies, reports each result, and leaves the batch empty. It skips those that this node has already, so
 * call node_confirm_topology() first. The `held` changes of a vhost take effect with its policies. */
void policy_batch_apply(struct policy_batch *b, struct request *r, struct held_changes *held, lanes_result *result,
                        void *arg);

/* Sets nothing, reports `why` for each policy, and leaves the batch empty. */
void policy_batch_refuse(struct policy_batch *b, const struct refusal *why, lanes_result *result, void *arg);

/* Sets nothing, and leaves the batch empty. */
void policy_batch_close(struct policy_batch *b);

#endif
