#include "router/leader_preference.h"

#include <stdio.h>
#include <stdlib.h>

#include "config/leader_list.h"
#include "router/internal_state.h"
#include "router/site.h"
#include "router/zones.h"

/* A list's source is the parameter, or else the ID of the node that has recorded it. */
enum { SOURCE_PARAMETER = 0, SOURCE_NONE = MEMBERS_MAX, SOURCE_NAME_SIZE = 64 };

/* --- stored lists --- */

static void name_source(uint8_t source, char name[static SOURCE_NAME_SIZE])
{
    if (source == SOURCE_PARAMETER) snprintf(name, SOURCE_NAME_SIZE, LEADER_PREFERENCE_PARAMETER);
    else snprintf(name, SOURCE_NAME_SIZE, INTERNAL_STATE_PREFIX "preferred-leaders.%u", source);
}

/* Returns a new reference, or NULL if the source has no list. */
static json_t *stored_value(const struct topology *t, uint8_t source)
{
    char name[SOURCE_NAME_SIZE];
    struct slice none = {0};
    if (source != SOURCE_PARAMETER && !member_is_current(topology_member(t, source))) return NULL;
    name_source(source, name);
    const struct registry_item *item = registry_find(t, REGISTRY_GLOBAL_PARAMETER, none, slice_str(name), none);
    return item ? json_of(item->value, NULL) : NULL;
}

static int list_of_json(const json_t *value, struct leader_list *list, struct err *err)
{
    list->count = 0;
    if (!json_is_array(value))
        return (int)err_set(err, ERR_INVALID, "the value must be a list, such as [\"warren@a\", \"zone:east\"]");
    for (size_t i = 0; i < json_array_size(value); i++) {
        const json_t *item = json_array_get(value, i);
        if (!json_is_string(item)) return (int)err_set(err, ERR_INVALID, "item %zu is not a string", i + 1);
        int code = leader_list_add(list, slice_of(json_string_value(item), json_string_length(item)), err);
        if (code) return code;
    }
    return 0;
}

int leader_preference_check(struct slice value, struct err *err)
{
    struct leader_list list;
    json_t *parsed = json_of(value, NULL);
    int code = list_of_json(parsed, &list, err);
    json_decref(parsed);
    return code;
}

/* Returns a new array, or NULL if nothing is configured. */
static json_t *configured_value(const char *configured)
{
    struct leader_list list;
    struct err err;
    if (leader_list_parse(&list, configured, &err) || !list.count) return NULL;
    json_t *value = json_array();
    for (uint32_t i = 0; i < list.count; i++) {
        const struct leader_item *item = &list.items[i];
        json_array_append_new(value, json_sprintf("%s%.*s", item->is_zone ? "zone:" : "", (int)item->name.size,
                                                  (const char *)item->name.data));
    }
    return value;
}

static struct topology_command record_command(uint8_t node, const json_t *value, struct buf *scratch)
{
    char name[SOURCE_NAME_SIZE] = {0};
    name_source(node, name);
    buf_put(scratch, name, sizeof name);
    if (!value) return internal_state_command((const char *)scratch->data, NULL);
    char *text = json_dumps(value, JSON_COMPACT);
    CHECK(text);
    buf_put(scratch, text, strlen(text) + 1);
    free(text);
    return internal_state_command((const char *)scratch->data, (const char *)scratch->data + sizeof name);
}

bool leader_preference_record(const struct topology *t, uint8_t node, const char *configured, struct buf *scratch,
                              struct topology_command *command)
{
    CHECK(node != SOURCE_PARAMETER);
    CHECK(!scratch->size);
    if (topology_level(t) < LEVEL_BEFORE_VERSION_1) return false; /* Raising the level clears the internal state. */
    if (!site_owns_definitions(topology_site(t)) || !member_is_current(topology_member(t, node))) return false;
    json_t *stored = stored_value(t, node), *wanted = configured_value(configured);
    bool differs = (stored || wanted) && !json_equal(stored, wanted);
    if (differs) *command = record_command(node, wanted, scratch);
    json_decref(stored);
    json_decref(wanted);
    return differs;
}

/* --- the list in effect --- */

/* Gives `weight` to the item's nodes, unless an earlier item has matched them. Returns whether it has any nodes. */
static bool weigh(const struct topology *t, const char *placement_tag, const struct leader_item *item, uint8_t weight,
                  struct leader_preference *preference)
{
    bool matches = false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(t, node);
        if (!member_is_current(m) || m->witness) continue;
        if (!slice_equal(item->name, item->is_zone ? zone_of_member(m, placement_tag) : slice_str(m->name))) continue;
        if (!preference->weight[node]) preference->weight[node] = weight;
        matches = preference->any = true;
    }
    return matches;
}

static void append_once(json_t *array, json_t *item)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        if (json_equal(json_array_get(array, i), item)) return;
    json_array_append(array, item);
}

/* Returns the source of the list in effect. `unmatched` may be NULL. */
static uint8_t resolve(const struct topology *t, const char *placement_tag, struct leader_preference *preference,
                       json_t *unmatched)
{
    *preference = (struct leader_preference){0};
    for (unsigned source = SOURCE_PARAMETER; source < SOURCE_NONE; source++) {
        struct leader_list list;
        struct err err;
        json_t *value = stored_value(t, source);
        bool is_valid = value && !list_of_json(value, &list, &err); /* Older versions have stored any value. */
        for (uint32_t i = 0; is_valid && i < list.count; i++)
            if (!weigh(t, placement_tag, &list.items[i], (uint8_t)(list.count - i), preference) && unmatched)
                append_once(unmatched, json_array_get(value, i));
        json_decref(value);
        if (is_valid && (preference->any || !list.count)) return source;
    }
    return SOURCE_NONE;
}

void leader_preference_read(const struct topology *t, const char *placement_tag, struct leader_preference *preference)
{
    resolve(t, placement_tag, preference, NULL);
}

json_t *leader_preference_describe(const struct topology *t, const char *placement_tag)
{
    struct leader_preference preference;
    json_t *unmatched = json_array();
    uint8_t source = resolve(t, placement_tag, &preference, unmatched);
    if (source == SOURCE_NONE) return json_pack("{s:n, s:[], s:o}", "source", "items", "unmatched", unmatched);
    return json_pack("{s:s, s:o, s:o}", "source", source == SOURCE_PARAMETER ? "parameter" : "configuration", "items",
                     stored_value(t, source), "unmatched", unmatched);
}

static bool comes_before(const struct leader_preference *preference, uint8_t chosen, uint8_t node, uint8_t other)
{
    return other != chosen && (node == chosen || preference->weight[node] > preference->weight[other]);
}

void leader_preference_line(const struct topology *t, const struct leader_preference *preference, uint32_t group,
                            struct placed *line)
{
    const struct placed *placed = topology_placed(t, group);
    uint8_t chosen = topology_order(t, group)->leader;
    *line = (struct placed){0};
    for (uint32_t i = 0; i < placed->count; i++) {
        uint8_t node = placed->nodes[i];
        if (topology_member(t, node)->state != MEMBER_IN || topology_member(t, node)->witness) continue;
        uint32_t at = line->count++;
        for (; at && comes_before(preference, chosen, node, line->nodes[at - 1]); at--)
            line->nodes[at] = line->nodes[at - 1];
        line->nodes[at] = node;
    }
}
