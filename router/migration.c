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

void migration_put_bridged(struct buf *value, const char *link, uint64_t index)
{
    json_t *o = json_pack("{s:I, s:s}", "index", (json_int_t)index, "link", link);
    if (o) json_dump_callback(o, json_append_to_buf, value, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
}

uint64_t migration_bridged_index(const struct topology *t, struct slice vhost)
{
    char name[TOPOLOGY_NAME_MAX];
    struct slice own = slice_str(MIGRATION_VHOST);
    if (!topology_has_vhost(t, own)) return UINT64_MAX;
    const struct registry_item *item = registry_find(t, REGISTRY_PARAMETER, own, slice_str(MIGRATION_STATE_COMPONENT),
                                                     migration_bridged_name(vhost, name));
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    bool has_link = value && registry_find(t, REGISTRY_PARAMETER, own, slice_str(MIGRATION_LINK_COMPONENT),
                                           json_text(value, "link"));
    uint64_t index = has_link ? json_get_u64(value, "index") : UINT64_MAX;
    json_decref(value);
    return index;
}
