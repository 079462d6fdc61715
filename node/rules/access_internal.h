/* Shared by the files that implement access.h. */
#ifndef WARREN_NODE_RULES_ACCESS_INTERNAL_H
#define WARREN_NODE_RULES_ACCESS_INTERNAL_H

#include "node/rules/access.h"

/* Returns this shard's view of the registry's users and permissions. */
static inline struct auth *access_auth(const struct principal *p)
{
    return p->backend->auth(p->backend->self);
}

/* After a restart, the topology may still have deleted users and permissions, and lack newer bindings. Returns true if
 * the rule must return RULE_WAIT for that reason. A refresh that has failed does not end this wait. */
bool access_waits_after_start(struct principal *p);

/* Looks up the HTTP auth backend's cached reply to `p->query`. On AUTH_UNKNOWN the rule must return RULE_WAIT. `tags`
 * may be NULL. */
static inline enum auth_word access_cached_reply(struct principal *p, struct slice *tags)
{
    enum auth_word reply = p->backend->outside(p->backend->self, buf_slice(&p->query), tags);
    p->needs_backend = reply == AUTH_UNKNOWN;
    return reply;
}

#endif
