#include "router/cluster_identity.h"

#include <stdio.h>

#include "base/hash.h"
#include "router/json.h"
#include "router/legacy.h"
#include "router/site.h"
#include "router/topology_internal.h"

#define IDENTITY_ITEM INTERNAL_STATE_PREFIX "cluster.identity"

json_t *internal_state_json(const struct topology *t, const char *name)
{
    const struct registry_item *item = internal_state_find(t, name);
    return item ? json_of(item->value, NULL) : NULL;
}

static void copy_text(char *to, size_t size, const json_t *text)
{
    snprintf(to, size, "%s", json_is_string(text) ? json_string_value(text) : "");
}

void cluster_identity_read(const struct topology *t, const char *configured_name, struct cluster_identity *identity)
{
    json_t *stored = internal_state_json(t, IDENTITY_ITEM), *name = internal_state_json(t, "cluster_name");
    json_t *link_name = internal_state_json(t, CLUSTER_LINK_NAME_ITEM);
    copy_text(identity->id, sizeof identity->id, json_object_get(stored, "id"));
    identity->upgraded = json_is_true(json_object_get(stored, "upgraded"));
    identity->had_upstreams = json_is_true(json_object_get(stored, "had_upstreams"));
    identity->last_old_queue = (uint64_t)json_integer_value(json_object_get(stored, "last_old_queue"));
    copy_text(identity->link_name, sizeof identity->link_name, link_name);
    if (json_is_string(name)) copy_text(identity->name, sizeof identity->name, name);
    else if (*identity->id && !identity->upgraded && !strcmp(configured_name, CLUSTER_NAME_DEFAULT))
        snprintf(identity->name, sizeof identity->name, CLUSTER_NAME_DEFAULT "-%s", identity->id);
    else snprintf(identity->name, sizeof identity->name, "%s", configured_name);
    json_decref(stored);
    json_decref(name);
    json_decref(link_name);
}

uint64_t cluster_home_id(const struct topology *t)
{
    struct cluster_identity identity;
    if (t->site->home_id) return t->site->home_id;
    cluster_identity_read(t, "", &identity);
    return hash_slice(slice_str(identity.id)) | 1;
}

/* The home ID still follows from the cluster's first identity. */
bool cluster_identity_is_inherited(const struct topology *t)
{
    struct cluster_identity identity;
    cluster_identity_read(t, "", &identity);
    return cluster_home_id(t) != (hash_slice(slice_str(identity.id)) | 1);
}

void registry_cluster_name(const struct topology *t, const char *configured, char to[REGISTRY_CLUSTER_NAME_SIZE])
{
    struct cluster_identity identity;
    cluster_identity_read(t, configured, &identity);
    memcpy(to, identity.name, sizeof identity.name);
}

/* The global parameter internal_cluster_id cannot serve as the ID: older versions copy it with the definitions. */
static uint64_t derive_id(const struct topology *t)
{
    uint64_t id = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        id = hash_bytes(topology_member(t, (uint8_t)node)->data_id, MEMBER_DATA_ID_SIZE, id);
    return id >> (64 - 4 * CLUSTER_ID_DIGITS);
}

/* An older version stays at level 0 for as long as a founder has never started. Such a cluster differs from a new one in
 * that its nodes have been restarted. */
static bool has_worked_before(const struct topology *t)
{
    bool restarted = false;
    for (unsigned node = 1; node < LIVES_MAX; node++) restarted |= t->lives[node].epoch > 1;
    return topology_level(t) || restarted;
}

static bool has_upstreams(const struct topology *t)
{
    const struct registry_item *item;
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_PARAMETER, &cursor));)
        if (slice_is(item->name, "federation-upstream")) return true;
    return false;
}

void cluster_identity_create(struct topology *t)
{
    CHECK(topology_level(t) < LEVEL_OF_LINKS);
    bool upgraded = has_worked_before(t);
    struct buf value = {0};
    /* An older node does not know that these names are reserved, and may have imported another cluster's. */
    registry_remove_where(t, REGISTRY_GLOBAL_PARAMETER, registry_item_has_prefix, slice_str(INTERNAL_STATE_PREFIX));
    buf_printf(&value, "{\"had_upstreams\":%s,\"id\":\"%0*llx\",\"last_old_queue\":%llu,\"upgraded\":%s}",
               upgraded && has_upstreams(t) ? "true" : "false", CLUSTER_ID_DIGITS, (unsigned long long)derive_id(t),
               (unsigned long long)(upgraded ? t->last_queue_id : 0), upgraded ? "true" : "false");
    struct registry_item item = {
        .kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str(IDENTITY_ITEM), .value = buf_slice(&value)};
    bool is_new = registry_put(t, &item);
    CHECK(is_new);
    buf_close(&value);
}

bool cluster_identity_protects(const struct topology *t, const struct registry_item *item)
{
    return topology_level(t) >= LEVEL_OF_LINKS && item->kind == REGISTRY_GLOBAL_PARAMETER &&
           internal_state_name_begins(item->name, INTERNAL_STATE_PREFIX "cluster.") &&
           registry_find(t, item->kind, item->vhost, item->name, item->detail);
}
