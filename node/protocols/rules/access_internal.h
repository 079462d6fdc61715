/* Shared by the files that implement access.h. */
#ifndef WARREN_NODE_RULES_ACCESS_INTERNAL_H
#define WARREN_NODE_RULES_ACCESS_INTERNAL_H

#include "node/protocols/rules/access_backend.h"

/* Returns this shard's view of the registry's users and permissions. */
static inline struct auth *access_auth(const struct principal *p)
{
    return p->backend->auth(p->backend->self);
}

/* After a restart, the topology may still have deleted users and permissions, and lack newer bindings. Returns true if
 * the rule must return RULE_WAIT for that reason. A refresh that has failed does not end this wait. */
bool access_waits_after_start(struct principal *p);

/* Returns true if the identity is a user of the registry: it has that user's tags, and ends when the user is deleted. */
static inline bool access_is_registry_user(const struct access_identity *identity)
{
    return access_realm(identity) == AUTH_BACKEND_INTERNAL;
}

/* Looks up the cached reply to `p->query`. On AUTH_UNKNOWN the rule must return RULE_WAIT. `data` may be NULL; it is
 * borrowed until the shard's next turn. */
static inline enum auth_word access_cached_reply(struct principal *p, struct slice *data)
{
    enum auth_word reply = p->backend->outside(p->backend->self, buf_slice(&p->query), data);
    if (reply == AUTH_UNKNOWN && p->skipped_backends >> access_queried_backend(p) & 1) reply = AUTH_FAILED;
    p->needs_backend = reply == AUTH_UNKNOWN;
    return reply;
}

/* Returns true if the reply refuses the request, definitely or not. */
static inline bool access_is_refusal(enum auth_word reply)
{
    return reply == AUTH_NO || reply == AUTH_FAILED;
}

/* Returns the rule's result for such a reply. The caller has filled `refusal`. */
static inline enum rule_result access_refuse(struct principal *p, enum auth_word reply, struct refusal *refusal)
{
    if (reply == AUTH_FAILED || p->may_lack_permissions) refusal_mark_undecided(refusal);
    return reply == AUTH_FAILED ? RULE_REFUSED : access_when_current(p, RULE_REFUSED);
}

/* Decides a permission on a queue or exchange, for access_check() and for the later checks of what it has allowed. */
enum auth_word access_decide(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                             struct slice name);

/* Returns true for the user's canonical name, and for the spelling of it that the client logged in with. */
static inline bool access_is_own_name(const struct principal *p, struct slice name)
{
    return slice_equal(name, access_user(p)) || (name.size && slice_equal(name, buf_slice(&p->identity.given_name)));
}

/* Returns true if the internal backend is in use and accepts the credentials, so that the login can do without others.
 * A password that is slow to check is assumed to fit, so the result may only shorten a wait. */
bool access_is_internal_login(const struct principal *p, const struct credentials *c);

/* Begins to watch the permissions of a connection that has just been opened. */
void access_recheck_start(struct principal *p);

/* Calls access_recheck() if the user's records in the registry have changed, or if it is time to ask a backend again. */
enum rule_result access_recheck_if_due(struct principal *p, uint64_t now_ms, struct refusal *refusal);

/* Asks whether the directory would still let the user in. `reason` says what AUTH_NO means, to follow the user's name. */
enum auth_word access_ldap_knows_user(struct principal *p, const char **reason);

#endif
