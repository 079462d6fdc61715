#include "node/protocols/rules/vhost_choice.h"

#include "router/json.h"
#include "router/registry.h"

/* Looks `key` up in a global parameter whose value is an object of vhost names. */
static bool find_mapping(const struct principal *p, const char *parameter, struct slice key, struct buf *vhost)
{
    const struct slice none = {0};
    const struct registry_item *item =
        registry_find(access_topology(p), REGISTRY_GLOBAL_PARAMETER, none, slice_str(parameter), none);
    json_t *mapping = item ? json_of(item->value, NULL) : NULL;
    const json_t *name = json_object_getn(mapping, (const char *)key.data, key.size);
    bool found = json_is_string(name);
    if (found) buf_set(vhost, slice_of(json_string_value(name), json_string_length(name)));
    json_decref(mapping);
    return found;
}

static bool find_by_port(const struct principal *p, const struct vhost_choice *choice, struct buf *vhost)
{
    const char *colon = strrchr(p->peer, ':');
    return colon && find_mapping(p, choice->by_port, slice_str(colon + 1), vhost);
}

struct slice vhost_choose(const struct principal *p, const struct vhost_choice *choice, struct slice user,
                          struct buf *vhost)
{
    bool has_certificate = p->tls && p->tls->user.size;
    if (has_certificate &&
        (find_mapping(p, choice->by_certificate, p->tls->user, vhost) || find_by_port(p, choice, vhost)))
        return user;
    const uint8_t *colon = user.size && !choice->ignores_colons ? memrchr(user.data, ':', user.size) : NULL;
    if (colon) {
        size_t size = (size_t)(colon - user.data);
        buf_set(vhost, slice_of(user.data, size));
        return slice_of(colon + 1, user.size - size - 1);
    }
    if (has_certificate || !find_by_port(p, choice, vhost)) buf_set(vhost, slice_str(choice->otherwise));
    return user;
}
