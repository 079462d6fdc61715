#include "node/protocols/rules/forwarding.h"

#include "base/split.h"
#include "node/protocols/rules/access_internal.h"

static enum rule_result refuse(struct principal *p, struct slice exchange, const char *lacking, struct refusal *refusal)
{
    rule_refuse(refusal, REFUSED_ACCESS,
                "user '%.*s' cannot forward messages to exchange '%.*s' in vhost '%.*s': strict_permissions "
                "requires %s, or a permitted dead-letter routing key",
                SLICE_ARG(p->identity.user), SLICE_ARG(exchange), SLICE_ARG(p->vhost), lacking);
    return access_when_current(p, RULE_REFUSED);
}

static enum rule_result check_all_keys(struct principal *p, struct slice exchange, struct refusal *refusal)
{
    if (p->identity.authz == AUTH_BACKEND_INTERNAL) {
        if (auth_may_write_all_topics(access_auth(p), access_user(p), access_vhost(p), exchange)) return RULE_DONE;
        return refuse(p, exchange, "write access to all its topics", refusal);
    }
    /* HTTP and LDAP backends decide on single keys, and no reply rules out a deny list. */
    if (p->identity.authz != AUTH_BACKEND_OAUTH2)
        return access_tags(p) & AUTH_TAG_ADMINISTRATOR ? RULE_DONE
                                                       : refuse(p, exchange, "the administrator tag", refusal);
    /* Of scopes, only * matches both keys. */
    enum rule_result result = access_check_topic_by_name(p, AUTH_WRITE, exchange, slice_str("#"), refusal);
    if (result != RULE_DONE) return result;
    return access_check_topic_by_name(p, AUTH_WRITE, exchange, slice_str(""), refusal);
}

/* Returns true if the exchange is a topic exchange, or is likely to be declared as one later. */
static bool may_have_topics(const struct principal *p, struct slice exchange)
{
    /* An internal user's topic permission names this very exchange. */
    if (p->identity.authz == AUTH_BACKEND_INTERNAL) return true;
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), exchange);
    if (x) return slice_is(x->type, "topic");
    /* A federation link claims its queue with an alternate exchange that is never declared. If that were refused, two
     * clusters of the same name would share the queue, and each would miss messages. */
    return !split_prefix(&exchange, "federation: ");
}

enum rule_result forwarding_check_topics(struct principal *p, struct slice exchange, struct slice routing_key,
                                         struct refusal *refusal)
{
    if (!p->settings->strict_permissions || !exchange.size || !access_has_topic_permissions(p, exchange))
        return RULE_DONE;
    if (!may_have_topics(p, exchange)) return RULE_DONE;
    if (!routing_key.data) return check_all_keys(p, exchange, refusal);
    return access_check_topic_by_name(p, AUTH_WRITE, exchange, routing_key, refusal);
}
