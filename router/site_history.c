#include "router/site_history.h"

#include <stdlib.h>

#include "router/internal_state.h"
#include "router/topology_internal.h"

/* A stamp is a list of numbers. The last known epoch of each node follows these two, from node 1 on. */
enum { TIMELINE_AT, RESUMED_AT };

/* Each side has its own item, so a new primary does not overwrite the stamp that it has inherited. */
static const char *item_name(uint8_t side)
{
    return side ? INTERNAL_STATE_PREFIX "site-history.1" : INTERNAL_STATE_PREFIX "site-history.0";
}

static json_t *stored_stamp(const struct topology *t, uint8_t side)
{
    const struct registry_item *item = internal_state_find(t, item_name(side));
    return item ? json_of(item->value, NULL) : NULL;
}

static uint64_t number_at(const json_t *stamp, size_t at)
{
    return (uint64_t)json_integer_value(json_array_get(stamp, at));
}

json_t *site_history_own(const struct topology *t)
{
    const struct site *site = topology_site(t);
    json_t *stamp = stored_stamp(t, site->side);
    if (number_at(stamp, TIMELINE_AT) == site->timeline && number_at(stamp, RESUMED_AT) == site->resumed_wall_ms)
        return stamp;
    json_decref(stamp);
    return NULL;
}

json_t *site_history_inherited(const struct topology *t)
{
    return stored_stamp(t, !topology_site(t)->side);
}

/* A server that has stopped keeps its epoch from `previous`, because only its return can change any data. */
static json_t *current_stamp(const struct topology *t, const json_t *previous)
{
    const struct site *site = topology_site(t);
    json_t *stamp = json_pack("[I, I]", (json_int_t)site->timeline, (json_int_t)site->resumed_wall_ms);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        bool is_running_server = t->lives[node].epoch && !topology_member(t, (uint8_t)node)->witness;
        uint64_t epoch = is_running_server ? t->lives[node].epoch : number_at(previous, RESUMED_AT + node);
        if (!epoch) continue;
        while (json_array_size(stamp) < RESUMED_AT + node) json_array_append_new(stamp, json_integer(0));
        json_array_append_new(stamp, json_integer((json_int_t)epoch));
    }
    return stamp;
}

bool site_history_renew(const struct topology *t, struct buf *command)
{
    json_t *stored = site_history_own(t), *current = current_stamp(t, stored);
    bool is_outdated = !json_equal(stored, current);
    if (is_outdated) {
        char *text = json_dumps(current, JSON_COMPACT);
        CHECK(text);
        struct topology_command c = internal_state_command(item_name(topology_site(t)->side), text);
        topology_command_encode(command, &c);
        free(text);
    }
    json_decref(stored);
    json_decref(current);
    return is_outdated;
}
