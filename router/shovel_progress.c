#include "router/shovel_progress.h"

#include <stdio.h>

#include "base/hash.h"
#include "router/json.h"
#include "router/legacy.h"
#include "router/members.h"
#include "router/topology_internal.h"

#define PREFIX INTERNAL_STATE_PREFIX "shovel-progress."

void shovel_progress_name(struct slice vhost, struct slice shovel, char name[static SHOVEL_PROGRESS_NAME_SIZE])
{
    uint64_t hash = hash_bytes(shovel.data, shovel.size, hash_slice(vhost));
    snprintf(name, SHOVEL_PROGRESS_NAME_SIZE, PREFIX "%016llx", (unsigned long long)hash);
}

static bool is_progress(const struct registry_item *item)
{
    return item->kind == REGISTRY_GLOBAL_PARAMETER && internal_state_name_begins(item->name, PREFIX);
}

static uint64_t serial_of(const struct registry_item *item)
{
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    uint64_t serial = (uint64_t)json_integer_value(json_object_get(value, "serial"));
    json_decref(value);
    return serial;
}

static bool shovel_exists(const struct topology *t, const struct registry_item *progress)
{
    json_t *value = json_of(progress->value, NULL);
    struct slice vhost = json_text(value, "vhost");
    bool exists =
        !vhost.size || registry_find(t, REGISTRY_PARAMETER, vhost, slice_str("shovel"), json_text(value, "name"));
    json_decref(value);
    return exists;
}

bool shovel_progress_may_set(const struct topology *t, const struct registry_item *item, struct topology_result *r)
{
    if (topology_level(t) < LEVEL_OF_LINKS || !is_progress(item)) return true;
    if (!shovel_exists(t, item)) {
        refuse(r, 404, "the shovel has been deleted");
        return false;
    }
    if (serial_of(item) == serial_of(registry_find(t, item->kind, item->vhost, item->name, item->detail)) + 1)
        return true;
    refuse(r, SHOVEL_PROGRESS_CONFLICT, "another node has saved the shovel's progress");
    return false;
}

static bool is_progress_in_vhost(const struct registry_item *item, struct slice vhost)
{
    json_t *value = is_progress(item) ? json_of(item->value, NULL) : NULL;
    bool found = value && slice_equal(json_text(value, "vhost"), vhost);
    json_decref(value);
    return found;
}

void shovel_progress_forget(struct topology *t, const struct registry_item *key)
{
    char name[SHOVEL_PROGRESS_NAME_SIZE];
    if (topology_level(t) < LEVEL_OF_LINKS) return;
    if (key->kind == REGISTRY_VHOST)
        registry_remove_where(t, REGISTRY_GLOBAL_PARAMETER, is_progress_in_vhost, key->name);
    if (key->kind != REGISTRY_PARAMETER || !slice_is(key->name, "shovel")) return;
    shovel_progress_name(key->vhost, key->detail, name);
    registry_remove(t, &(struct registry_item){.kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str(name)});
}
