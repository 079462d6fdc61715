/* Bounds the requests that wait for the same thing. Each holds a thread and one of the HTTP_CONNECTIONS_MAX connections,
 * so without a bound one slow service would keep health checks and all other users out. Any thread. */
#ifndef WARREN_NODE_HTTP_REQUEST_QUOTA_H
#define WARREN_NODE_HTTP_REQUEST_QUOTA_H

#include <stdatomic.h>
#include <stdbool.h>

enum {
    QUOTA_REQUESTS = 224,      /* All that are being served, except for /health and the local socket. Of these: */
    QUOTA_CHANGES = 192,       /* those with another method than GET, which may wait for a majority; */
    QUOTA_AUTH_BACKENDS = 128, /* those that wait for an external auth backend, in equal shares for the backends; */
    QUOTA_PASSWORD_CHECKS = 48, /* those that wait for the check of a PBKDF2 hash; */
    QUOTA_SIGN_ONS = 32,       /* those that wait for the identity provider's token endpoint. */
};

/* A zeroed quota is unused. */
struct quota {
    atomic_uint used;
};

/* Returns false if `max` requests hold the quota. Otherwise the caller must call quota_release() later. */
static inline bool quota_acquire(struct quota *q, unsigned max)
{
    unsigned used = atomic_load(&q->used);
    while (used < max)
        if (atomic_compare_exchange_weak(&q->used, &used, used + 1)) return true;
    return false;
}

/* Ends a successful quota_acquire(). */
static inline void quota_release(struct quota *q)
{
    atomic_fetch_sub(&q->used, 1);
}

#endif
