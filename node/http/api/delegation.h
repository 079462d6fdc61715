/* Links and some policies move messages on behalf of whoever defines them. These functions check that this user could
 * move the same messages as a client.
 *
 * Thread: the request's. The node's own requests (r->trusted) pass every check. */
#ifndef WARREN_NODE_HTTP_API_DELEGATION_H
#define WARREN_NODE_HTTP_API_DELEGATION_H

#include "node/http/state/items.h"

struct refusal;

/* Returns true if strict_permissions is set and the caller is no administrator. */
bool delegation_is_strict(const struct request *r);

/* With strict_permissions, only administrators configure federation. `name` is a parameter's component or a policy's
 * key; those of other features pass. Returns false and fills `why` otherwise. */
bool delegation_check_federation(const struct request *r, struct slice name, struct refusal *why);

/* Returns true if the caller may see the passwords of a link that has this owner: it is that owner, or an administrator. */
bool delegation_shows_secrets(struct request *r, struct slice owner);

/* Like secrets_restore(), but only for passwords that the caller may see: whoever sets a link becomes its owner. */
bool delegation_restore_secrets(struct request *r, json_t *value, const json_t *stored);

/* Checks the local ends that a parameter's value names: access to their vhosts, read permission on the source and write
 * permission on the destination. Other components and invalid values pass. Returns false and fills `why` otherwise.
 * While the link runs, the session of each local end checks every operation again. */
bool delegation_check_link(struct request *r, struct item_name name, const json_t *value, struct refusal *why);

/* Returns what to store for a parameter: `value` with its owner (router/link_owner.h) if it defines a link or a schedule.
 * Takes over `value`. */
json_t *delegation_own_link(struct item_name name, json_t *value, struct slice owner);

/* Checks a policy that sends messages elsewhere (dead letters, an alternate exchange, status checks of half messages) or
 * brings them in (federation). The caller needs write permission where the messages go, and read permission where they
 * come from, on all names that the policy's pattern can match. It may not federate from another user's
 * local upstream, or with strict_permissions from any upstream. Administrators pass: their policies
 * span all tenants. Returns false and fills `why` otherwise. */
bool delegation_check_policy(struct request *r, struct slice vhost, const json_t *policy, struct refusal *why);

/* Returns the user to record as the owner of a policy that the caller sets, or an empty slice for an administrator. */
struct slice delegation_policy_owner(const struct request *r);

/* Records `owner` in the policy if it needs one (POLICY_OWNER_KEY), and removes any other. Returns `policy`. */
json_t *delegation_own_policy(const struct request *r, json_t *policy, struct slice owner);

#endif
