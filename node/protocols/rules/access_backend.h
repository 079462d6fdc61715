/* What access.h needs from an authentication or authorization backend. Each backend has a file access_backend_*.c.
 *
 * A function that needs a reply from another server writes its question into `p->query` and returns
 * access_cached_reply(). On AUTH_UNKNOWN the request waits, and the function is called again when the reply is there.
 * AUTH_FAILED means that the backend could not decide, and must never be turned into AUTH_YES or AUTH_NO. */
#ifndef WARREN_NODE_RULES_ACCESS_BACKEND_H
#define WARREN_NODE_RULES_ACCESS_BACKEND_H

#include "node/protocols/rules/access.h"

struct access_backend {
    /* Checks the credentials. `identity` has the kinds of the chain's entry and the given user name. On AUTH_YES the
     * backend may replace the name, and adds tags, an expiry and, if it also authorizes, `authz_data`. */
    enum auth_word (*authenticate)(struct principal *p, const struct credentials *credentials,
                                   struct access_identity *identity);

    /* Agrees to authorize a user that another backend has authenticated, or that a delegate acts for. On AUTH_YES it
     * may add tags and `authz_data`. `credentials` is NULL for a delegate. */
    enum auth_word (*admit)(struct principal *p, const struct credentials *credentials,
                            struct access_identity *identity);

    /* The permissions of `p->identity`. All but the first are about the principal's vhost. */
    enum auth_word (*may_use_vhost)(struct principal *p, struct slice vhost);
    enum auth_word (*may_use)(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name);
    enum auth_word (*may_use_topic)(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key);

    /* Returns false if may_use_topic() allows every key of the exchange. */
    bool (*has_topic_permissions)(const struct principal *p, struct slice exchange);

    /* Permissions can change without a change of the registry, so a permit holds for ACCESS_EXTERNAL_PERMIT_MS only. */
    bool permits_expire;
};

extern const struct access_backend access_backend_internal, access_backend_http, access_backend_ldap;
extern const struct access_backend access_backend_oauth2;

/* Returns the backend of a kind that config_auth_chain() can yield. */
const struct access_backend *access_backend_of(enum auth_backend_kind kind);

/* Returns "queue" or "exchange". */
const char *access_resource_name(enum resource_kind kind);

/* Returns "configure", "write" or "read". */
const char *access_permission_name(enum auth_permission permission);

#endif
