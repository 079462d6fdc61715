/* The dry run of definitions. Changes are planned by node/protocols/rules and applied to a scratch topology, so refusals are those
 * that the node would give. Existing objects are copied to the scratch topology when a change needs them.
 *
 * Limits that count the whole cluster's objects, and the caller's permissions, are not checked.
 * Thread:   the request's. Lifetime: rehearsal_open() .. rehearsal_close(), within the request. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_REHEARSAL_H
#define WARREN_NODE_HTTP_DEFINITIONS_REHEARSAL_H

#include "node/http/state/items.h"
#include "node/http/state/operations.h"
#include "router/queue_settings.h"

struct rehearsal;

struct rehearsal *rehearsal_open(struct http *h);
void rehearsal_close(struct rehearsal *r);

/* False: `why` says it. */
bool rehearsal_set(struct rehearsal *r, struct item_name name, json_t *value /* moves */, struct refusal *why);
bool rehearsal_change(struct rehearsal *r, struct slice vhost, struct change *change, struct refusal *why);

/* Applies a command of the broker's own. If it is refused, so are the changes that need it. */
void rehearsal_apply(struct rehearsal *r, const struct topology_command *command);

bool rehearsal_has_queue(struct rehearsal *r, struct slice vhost, struct slice name);
bool rehearsal_has_exchange(struct rehearsal *r, struct slice vhost, struct slice name);

/* Copies the existing policies of the scratch topology's vhosts, except those that the rehearsal has set. */
void rehearsal_copy_policies(struct rehearsal *r);

/* Fills `settings`, which borrow until the next change. Returns false if the scratch topology lacks the queue. */
bool rehearsal_queue_settings(struct rehearsal *r, struct slice vhost, struct slice name,
                              struct queue_settings *settings);

/* Appends an object to the array `queues` for each queue of the scratch topology: its vhost, its name, and the
 * operator_policy and effective_policy_definition that it would have after the import. */
void rehearsal_list_queue_policies(struct rehearsal *r, json_t *queues);

#endif
