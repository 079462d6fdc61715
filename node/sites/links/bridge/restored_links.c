#include "node/sites/links/bridge/restored_links.h"

#include "node/sites/links/client/uri.h"
#include "router/link_owner.h"

static bool is_remote_uri(const json_t *text)
{
    struct client_uri uri;
    struct err err;
    if (!json_is_string(text) || client_uri_parse(slice_json(text), &uri, &err)) return false;
    bool is_remote = !uri.local;
    client_uri_close(&uri);
    return is_remote;
}

static bool has_remote_end(const json_t *object)
{
    static const char *const keys[] = {"src-uri", "dest-uri", "uri"};
    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
        const json_t *uris = json_object_get(object, keys[k]);
        if (is_remote_uri(uris)) return true;
        for (size_t i = 0; i < json_array_size(uris); i++)
            if (is_remote_uri(json_array_get(uris, i))) return true;
    }
    return false;
}

bool restored_links_is_remote(struct slice definition)
{
    json_t *json = json_of(definition, NULL);
    bool is_remote = has_remote_end(json) || has_remote_end(json_object_get(json, "value"));
    for (size_t i = 0; i < json_array_size(json) && !is_remote; i++)
        is_remote = has_remote_end(json_array_get(json, i));
    json_decref(json);
    return is_remote;
}

bool restored_links_is_remote_setting(const char *key, const char *value)
{
    if (!strstr(key, ".src-uri") && !strstr(key, ".dest-uri")) return false;
    json_t *end = json_pack("{so}", "uri", *value == '[' ? json_loads(value, 0, NULL) : json_string(value));
    bool is_remote = has_remote_end(end);
    json_decref(end);
    return is_remote;
}

bool restored_links_has_remote(const struct topology *t)
{
    const struct registry_item *item;
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_PARAMETER, &cursor));)
        if (link_is_component(item->name) && restored_links_is_remote(item->value)) return true;
    return false;
}
