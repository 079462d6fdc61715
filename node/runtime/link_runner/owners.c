/* Restarts a link when its owner's permissions change at a local source.
 *
 * A session checks the read permission when a consumer starts, and not for each delivery. A link's consumer would keep
 * its old permissions for as long as the node runs. The destination needs nothing here: every publish is checked. */
#include "base/hash.h"
#include "node/access/auth/owner.h"
#include "node/runtime/link_runner/runner_internal.h"

static uint64_t add_item(uint64_t digest, const struct registry_item *item)
{
    return item ? hash_bytes(item->value.data, item->value.size, digest + 1) : digest;
}

static uint64_t add_vhost(uint64_t digest, const struct topology *t, struct slice vhost, struct slice owner)
{
    const struct registry_item *item;
    digest = add_item(digest, registry_find(t, REGISTRY_PERMISSION, vhost, owner, (struct slice){0}));
    uint64_t cursor = registry_seek(t, REGISTRY_TOPIC_PERMISSION, vhost, owner);
    while ((item = registry_next(t, REGISTRY_TOPIC_PERMISSION, &cursor)) && slice_equal(item->vhost, vhost) &&
           slice_equal(item->name, owner))
        digest = add_item(hash_bytes(item->detail.data, item->detail.size, digest), item);
    return digest;
}

/* The runner's thread waits for this call, so the workers are not in use. */
static void look_at_permissions(struct shard *s, void *arg)
{
    struct runner *r = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    for (size_t i = 0; i < r->worker_count; i++) {
        struct worker_permissions *known = worker_permissions(r->workers[i]);
        const struct bridge_end *source = worker_source(r->workers[i]);
        struct slice owner = slice_str(worker_owner(r->workers[i]));
        if (!owner.size || known->registry_version == registry_version(t)) continue;
        enum auth_backend_kind realm;
        /* The registry has permissions by the bare name, but none for a directory's user. */
        if (auth_split_owner(owner, &owner, &realm) && realm == AUTH_BACKEND_LDAP) continue;
        uint64_t digest = 0;
        for (size_t u = 0; u < source->uri_count; u++)
            if (source->uris[u].local) digest = add_vhost(digest, t, slice_str(source->uris[u].vhost), owner);
        known->changed = known->registry_version && digest != known->digest;
        known->digest = digest;
        known->registry_version = registry_version(t);
    }
}

void look_at_owners(struct runner *r)
{
    if (r->worker_count) shard_call_any(node_shard(r->node, 0), look_at_permissions, r);
    for (size_t i = 0; i < r->worker_count; i++) {
        struct worker_permissions *known = worker_permissions(r->workers[i]);
        if (known->changed) worker_restart(r->workers[i], "restarted because the permissions of its owner changed");
        known->changed = false;
    }
}
