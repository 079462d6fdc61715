#include "router/shovel_sources.h"

#include <stdlib.h>

#include "router/cluster_identity.h"
#include "router/members.h"
#include "router/shovel_progress.h"
#include "router/topology_internal.h"

/* A cluster that has taken over another one's ID shares its queues with that cluster. */
static bool loses_own_id(const struct topology *t, const struct topology *local)
{
    struct cluster_identity own;
    struct cluster_identity other;
    cluster_identity_read(local, "", &own);
    cluster_identity_read(t, "", &other);
    return !cluster_identity_is_inherited(local) && strcmp(own.id, other.id) != 0;
}

static bool has_static_shovel(const struct topology *t, struct slice name)
{
    const struct registry_item *item;
    bool found = false;
    for (uint64_t cursor = 0; !found && (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));) {
        if (!internal_state_name_begins(item->name, INTERNAL_STATE_STATIC_SHOVELS)) continue;
        json_t *names = json_of(item->value, NULL);
        found = json_object_getn(names, (const char *)name.data, name.size) != NULL;
        json_decref(names);
    }
    return found;
}

static void put(struct topology *t, struct slice name, const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
    if (!text) return;
    registry_put(t, &(struct registry_item){.kind = REGISTRY_GLOBAL_PARAMETER, .name = name, .value = slice_str(text)});
    free(text);
}

/* A shovel looks for the queues in its progress before it declares one under the new cluster ID. */
static void keep_queue(struct topology *t, const struct topology *local, const json_t *record)
{
    char name[SHOVEL_PROGRESS_NAME_SIZE];
    shovel_progress_name(slice_str(""), json_text(record, "name"), name);
    json_t *progress = internal_state_json(local, name);
    if (!json_object_get(progress, "queues")) {
        json_decref(progress);
        progress = json_pack("{sOsis[O]}", "name", json_object_get(record, "name"), "serial", 1, "queues",
                             json_object_get(record, "queue"));
    }
    put(t, slice_str(name), progress);
    json_decref(progress);
}

void shovel_sources_take_over(struct topology *t, const struct topology *local)
{
    const struct registry_item *item;
    registry_remove_where(t, REGISTRY_GLOBAL_PARAMETER, registry_item_has_prefix, slice_str(SHOVEL_SOURCES_PREFIX));
    if (topology_level(local) < LEVEL_OF_VERSION_1_1 || !loses_own_id(t, local)) return;
    for (uint64_t cursor = 0; (item = registry_next(local, REGISTRY_GLOBAL_PARAMETER, &cursor));) {
        if (!internal_state_name_begins(item->name, SHOVEL_SOURCES_PREFIX)) continue;
        json_t *record = json_of(item->value, NULL);
        bool is_static = json_is_true(json_object_get(record, "static"));
        if (is_static && !has_static_shovel(t, json_text(record, "name"))) keep_queue(t, local, record);
        else json_object_set_new(record, SHOVEL_SOURCES_ABANDONED, json_true());
        put(t, item->name, record);
        json_decref(record);
    }
}
