#include "node/sites/links/bridge/restored_links.h"

#include "node/sites/links/client/uri.h"
#include "router/cluster_identity.h"
#include "router/link_owner.h"

enum remote_links restored_links_parse_setting(const char *value)
{
    if (!strcmp(value, "off")) return REMOTE_LINKS_OFF;
    if (!strcmp(value, "on")) return REMOTE_LINKS_ON;
    return strcmp(value, "after_restore") == 0 ? REMOTE_LINKS_AFTER_RESTORE : REMOTE_LINKS_AUTO;
}

const char *restored_links_hold_reason(const struct topology *t, enum remote_links setting)
{
    if (setting == REMOTE_LINKS_OFF) return "links to other brokers are off, because this node has links.remote = off";
    if (setting == REMOTE_LINKS_AFTER_RESTORE && !cluster_identity_is_inherited(t))
        return "links to other brokers wait for the restore of a complete backup; to start them without one, remove "
               "links.remote from the configuration and restart the nodes";
    if (!internal_state_find(t, RESTORED_LINKS_ITEM)) return NULL;
    return "this cluster was restored from a backup, so its links to other brokers are off; if the original cluster is "
           "gone, run 'warrenctl restore resume --links'";
}

static bool is_remote_uri(const json_t *text)
{
    struct client_uri uri;
    struct err err;
    if (!json_is_string(text) || client_uri_parse(slice_json(text), &uri, &err)) return false;
    bool is_remote = !uri.local;
    client_uri_close(&uri);
    return is_remote;
}

static bool has_remote_uri(const json_t *uris)
{
    bool found = is_remote_uri(uris);
    for (size_t i = 0; i < json_array_size(uris) && !found; i++) found = is_remote_uri(json_array_get(uris, i));
    return found;
}

const char *restored_links_static_hold_reason(const struct topology *t, enum remote_links setting, struct slice definition)
{
    const char *reason = restored_links_hold_reason(t, setting);
    if (reason) return restored_links_is_remote(definition) ? reason : NULL;
    bool is_new = !registry_is_seeded(t) || internal_state_find(t, RESTORED_LINKS_NEW_ITEM);
    if (setting != REMOTE_LINKS_AUTO || !is_new) return NULL;
    json_t *json = json_of(definition, NULL);
    bool reads_remote = has_remote_uri(json_object_get(json, "src-uri"));
    json_decref(json);
    if (!reads_remote) return NULL;
    return "static shovels have not been started in this cluster yet, because it could be a copy that would take the "
           "original's messages; if it is not, run 'warrenctl start_links'";
}

static bool has_remote_end(const json_t *object)
{
    static const char *const keys[] = {"src-uri", "dest-uri", "uri", "needed_at"};
    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++)
        if (has_remote_uri(json_object_get(object, keys[k]))) return true;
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
