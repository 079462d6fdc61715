#include "node/runtime/link_runner/static_shovels.h"

#include <stdio.h>
#include <stdlib.h>

#include "node/runtime/link_runner/sources.h"
#include "router/internal_state.h"
#include "router/json.h"
#include "router/members.h"

void static_shovels_item_name(uint8_t node, char name[static STATIC_SHOVELS_ITEM_SIZE])
{
    snprintf(name, STATIC_SHOVELS_ITEM_SIZE, INTERNAL_STATE_STATIC_SHOVELS "%u", node);
}

static void add_name(json_t *names, const json_t *name)
{
    if (json_string_length(name)) json_object_set(names, json_string_value(name), json_true());
}

/* Returns a new object whose keys are the queues and exchanges that the shovel may declare. */
static json_t *declared_by(const struct plan_item *shovel)
{
    static const char *const keys[] = {"src-queue", "dest-queue", "src-address", "dest-address"};
    static const char *const lists[] = {"src-declarations", "dest-declarations"};
    json_t *definition = json_of(slice_str(shovel->text), NULL), *names = json_object();
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) add_name(names, json_object_get(definition, keys[i]));
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        const json_t *list = json_object_get(definition, lists[i]);
        for (size_t at = 0; at < json_array_size(list); at++) {
            add_name(names, json_object_get(json_array_get(list, at), "queue"));
            add_name(names, json_object_get(json_array_get(list, at), "exchange"));
        }
    }
    if (shovel->queue) json_object_set(names, shovel->queue, json_true());
    json_decref(definition);
    return names;
}

char *static_shovels_item_value(const struct plan *own)
{
    if (!own->count) return NULL;
    json_t *names = json_object();
    for (size_t i = 0; i < own->count; i++) json_object_set_new(names, own->items[i].name, declared_by(&own->items[i]));
    char *text = json_dumps(names, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(names);
    return text;
}

static const struct registry_item *item_of(const struct topology *t, uint8_t node)
{
    char name[STATIC_SHOVELS_ITEM_SIZE];
    static_shovels_item_name(node, name);
    return internal_state_find(t, name);
}

/* Returns a new object with the names that the node lists, or NULL. */
static json_t *names_of(const struct topology *t, uint8_t node)
{
    const struct registry_item *item = item_of(t, node);
    return item && topology_member(t, node)->state != MEMBER_GONE ? json_of(item->value, NULL) : NULL;
}

bool static_shovels_read(const struct topology *t, uint8_t node, struct plan *own)
{
    if (topology_level(t) < LEVEL_OLDEST_PEER) return true;
    for (size_t i = 0; i < own->count; i++) own->items[i].nodes = 0;
    for (uint8_t member = 1; member < MEMBERS_MAX && own->count; member++) {
        json_t *names = names_of(t, member);
        for (size_t i = 0; i < own->count; i++)
            if (json_object_get(names, own->items[i].name)) own->items[i].nodes |= 1ull << member;
        json_decref(names);
    }
    const struct registry_item *stored = item_of(t, node);
    char *wanted = static_shovels_item_value(own);
    bool up_to_date = stored && wanted ? slice_is(stored->value, wanted) : !stored && !wanted;
    free(wanted);
    return up_to_date;
}

void static_shovels_spare(const struct topology *t, struct plan *tasks)
{
    for (uint8_t member = 1; member < MEMBERS_MAX && tasks->count; member++) {
        json_t *names = names_of(t, member);
        for (size_t i = tasks->count; i-- > 0;) {
            const struct plan_item *task = &tasks->items[i];
            if (task->kind != PLAN_STATIC_SHOVEL || task->has_ended || !json_object_get(names, task->name)) continue;
            if (sources_task_deletes(task) && !sources_task_is_abandoned(task)) plan_remove(tasks, i);
        }
        json_decref(names);
    }
}
