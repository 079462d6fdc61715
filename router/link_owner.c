#include "router/link_owner.h"

#include "router/json.h"

bool link_is_component(struct slice component)
{
    return slice_is(component, "shovel") || slice_is(component, "federation-upstream") ||
           slice_is(component, "federation-upstream-set");
}

bool parameter_has_owner(struct slice component)
{
    return link_is_component(component) || slice_is(component, SCHEDULE_COMPONENT);
}

static void set_owner(json_t *object, struct slice owner)
{
    json_object_del(object, LINK_OWNER_KEY);
    if (owner.size) json_object_set_new(object, LINK_OWNER_KEY, json_stringn((const char *)owner.data, owner.size));
}

json_t *link_with_owner(const json_t *value, struct slice owner)
{
    json_t *copy = json_deep_copy(value), *entry;
    size_t i;
    if (json_is_object(copy)) set_owner(copy, owner);
    json_array_foreach(copy, i, entry) if (json_is_object(entry)) set_owner(entry, owner);
    return copy;
}

struct slice link_owner(const json_t *value)
{
    struct slice owner = json_text(value, LINK_OWNER_KEY);
    for (size_t i = 0; i < json_array_size(value) && !owner.size; i++)
        owner = json_text(json_array_get(value, i), LINK_OWNER_KEY);
    return owner;
}
