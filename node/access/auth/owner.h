/* Users of different backends can have the same name. The backend that a user belongs to is the user's realm, and the
 * owner of a shovel or federation link names it, as in "USER (ldap)", so that the link never acts for a namesake.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_AUTH_OWNER_H
#define WARREN_NODE_AUTH_OWNER_H

#include <string.h>

#include "base/buf.h"
#include "config/backends.h"

/* Returns the realm of the users whom `authn` authenticates and `authz` authorizes. A user of the HTTP auth backend only
 * borrows the registry's permissions, and need not exist there. */
static inline enum auth_backend_kind auth_realm_of(enum auth_backend_kind authn, enum auth_backend_kind authz)
{
    if (authn == AUTH_BACKEND_INTERNAL) return authn;
    if (authz == AUTH_BACKEND_LDAP || (authz == AUTH_BACKEND_INTERNAL && authn != AUTH_BACKEND_HTTP)) return authz;
    return authn;
}

/* Returns the name that auth_backends.N has for the realm's backend. */
static inline const char *auth_realm_name(enum auth_backend_kind realm)
{
    if (realm == AUTH_BACKEND_HTTP) return "http";
    if (realm == AUTH_BACKEND_LDAP) return "ldap";
    return realm == AUTH_BACKEND_OAUTH2 ? "oauth2" : "internal";
}

/* Appends the owner that stands for this user. */
static inline void auth_put_owner(struct buf *out, struct slice user, enum auth_backend_kind realm)
{
    buf_put_slice(out, user);
    buf_printf(out, " (%s)", auth_realm_name(realm));
}

/* Returns false if `owner` names no realm. Otherwise sets `realm` and `user`, which borrows from `owner`. */
static inline bool auth_split_owner(struct slice owner, struct slice *user, enum auth_backend_kind *realm)
{
    for (enum auth_backend_kind kind = AUTH_BACKEND_INTERNAL; kind < AUTH_BACKEND_COUNT; kind++) {
        const char *name = auth_realm_name(kind);
        size_t size = strlen(name) + strlen(" ()");
        if (owner.size < size || owner.data[owner.size - 1] != ')') continue;
        const uint8_t *suffix = owner.data + owner.size - size;
        if (memcmp(suffix, " (", 2) != 0 || memcmp(suffix + 2, name, strlen(name)) != 0) continue;
        *user = slice_of(owner.data, owner.size - size);
        *realm = kind;
        return true;
    }
    return false;
}

#endif
