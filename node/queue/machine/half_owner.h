/* The owner of a half message: a user's name and, from feature level 14 on, the backend that the user belongs to.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_HALF_OWNER_H
#define WARREN_NODE_QUEUE_HALF_OWNER_H

#include "node/access/auth/owner.h"

/* A command has the realm as the value of its store. */
enum { HALF_ANY_REALM = 0, HALF_REALM_MAX = AUTH_BACKEND_COUNT };

struct half_owner {
    struct slice user;
    uint8_t realm;
};

/* Returns the number that stands for a backend. */
static inline uint8_t half_realm_of(enum auth_backend_kind backend)
{
    return (uint8_t)(backend + 1);
}

/* Returns the backend's name. `realm` is not HALF_ANY_REALM. */
static inline const char *half_realm_name(uint8_t realm)
{
    return auth_realm_name((enum auth_backend_kind)(realm - 1));
}

/* Appends the owner as it is stored. Unlike that of auth_put_owner(), it cannot be mistaken for a printable bare name. */
static inline void half_owner_put(struct buf *out, struct half_owner owner)
{
    buf_put_slice(out, owner.user);
    if (owner.realm == HALF_ANY_REALM) return;
    buf_put_u8(out, 0);
    buf_put_u8(out, owner.realm);
}

/* Reads a stored owner. The result borrows from it. */
static inline struct half_owner half_owner_read(struct slice stored)
{
    uint8_t realm = stored.size >= 2 && !stored.data[stored.size - 2] ? stored.data[stored.size - 1] : HALF_ANY_REALM;
    if (realm == HALF_ANY_REALM || realm > HALF_REALM_MAX) return (struct half_owner){stored, HALF_ANY_REALM};
    return (struct half_owner){slice_of(stored.data, stored.size - 2), realm};
}

#endif
