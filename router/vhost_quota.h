/* The storage quota of a vhost, which is one of its limits. Pure; any thread. */
#ifndef WARREN_ROUTER_VHOST_QUOTA_H
#define WARREN_ROUTER_VHOST_QUOTA_H

#include "router/registry.h"

#define VHOST_QUOTA_LIMIT "max-storage-bytes"

/* Returns the quota in bytes, or -1 if the vhost has none. */
static inline int64_t vhost_quota(const struct topology *t, struct slice vhost)
{
    return registry_limit(t, REGISTRY_VHOST_LIMIT, vhost, slice_str(VHOST_QUOTA_LIMIT), (struct slice){0});
}

#endif
