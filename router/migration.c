#include "router/migration.h"

#include <stdio.h>

#include "base/hash.h"
#include "router/json.h"
#include "router/topology_internal.h"

const struct queue_record *migration_history(const struct topology *t, struct slice vhost)
{
    if (!topology_has_vhost(t, slice_str(MIGRATION_VHOST))) return NULL;
    return topology_queue(t, vhost, slice_str(MIGRATION_HISTORY));
}

uint64_t migration_binding_index(const struct topology *t, struct slice vhost)
{
    const struct vhost *v = vhost_find(t, vhost);
    return v ? v->binding_index : 0;
}

struct slice migration_bridged_name(struct slice vhost, char name[static TOPOLOGY_NAME_MAX])
{
    snprintf(name, TOPOLOGY_NAME_MAX, "bridged %016llx", (unsigned long long)hash_slice(vhost));
    return slice_str(name);
}

void migration_put_bridged(struct buf *value, const char *link, struct migration_progress progress)
{
    json_t *o = json_pack("{s:I, s:I, s:I, s:s}", "index", (json_int_t)progress.bridged, "checked",
                          (json_int_t)progress.checked, "busy", (json_int_t)progress.busy, "link", link);
    if (o) json_dump_callback(o, json_append_to_buf, value, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
}

struct migration_progress migration_saved_progress(const struct topology *t, struct slice vhost)
{
    char name[TOPOLOGY_NAME_MAX];
    struct slice own = slice_str(MIGRATION_VHOST);
    struct migration_progress progress = {UINT64_MAX, UINT64_MAX};
    if (!topology_has_vhost(t, own)) return progress;
    const struct registry_item *item = registry_find(t, REGISTRY_PARAMETER, own, slice_str(MIGRATION_STATE_COMPONENT),
                                                     migration_bridged_name(vhost, name));
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    bool has_link = value && registry_find(t, REGISTRY_PARAMETER, own, slice_str(MIGRATION_LINK_COMPONENT),
                                           json_text(value, "link"));
    if (has_link)
        progress = (struct migration_progress){json_get_u64(value, "index"), json_get_u64(value, "checked"),
                                               json_get_u64(value, "busy")};
    json_decref(value);
    return progress;
}

struct slice migration_check_name(struct slice vhost, char name[static TOPOLOGY_NAME_MAX])
{
    snprintf(name, TOPOLOGY_NAME_MAX, "check %016llx", (unsigned long long)hash_slice(vhost));
    return slice_str(name);
}

uint64_t migration_check_request(const struct topology *t, struct slice vhost)
{
    char name[TOPOLOGY_NAME_MAX];
    const struct registry_item *item =
        registry_find(t, REGISTRY_PARAMETER, slice_str(MIGRATION_VHOST), slice_str(MIGRATION_STATE_COMPONENT),
                      migration_check_name(vhost, name));
    return item ? hash_slice(item->value) : 0;
}
