/* The storage quota of a vhost, which is one of its limits. Pure; any thread. */
#ifndef WARREN_ROUTER_VHOST_QUOTA_H
#define WARREN_ROUTER_VHOST_QUOTA_H

#include "router/registry.h"

/* The reasons that blocked connections get. A vhost that is far above its quota also loses the exceptions to the block. */
#define VHOST_QUOTA_REACHED "the vhost has reached its storage quota"
#define VHOST_QUOTA_FAR_ABOVE "the vhost is far above its storage quota"
#define VHOST_QUOTA_MEMORY "low on memory: the queues of the vhost take too much" /* It needs no quota. */

/* Both take the reason for which publishers are blocked, which may be NULL. */
static inline bool vhost_quota_is_far_above(const char *reason)
{
    return reason && !strcmp(reason, VHOST_QUOTA_FAR_ABOVE);
}

static inline bool vhost_quota_is_reason(const char *reason)
{
    return reason && (!strcmp(reason, VHOST_QUOTA_REACHED) || !strcmp(reason, VHOST_QUOTA_MEMORY) || vhost_quota_is_far_above(reason));
}

#define VHOST_QUOTA_LIMIT "max-storage-bytes"

/* Returns the quota in bytes, or -1 if the vhost has none. */
static inline int64_t vhost_quota(const struct topology *t, struct slice vhost)
{
    return registry_limit(t, REGISTRY_VHOST_LIMIT, vhost, slice_str(VHOST_QUOTA_LIMIT), (struct slice){0});
}

#endif
