#include "node/runtime/link_runner/former_links.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "router/internal_state.h"
#include "router/members.h"

#define RECORD_PREFIX INTERNAL_STATE_PREFIX "former-link."
#define TAG_PREFIX INTERNAL_STATE_PREFIX "link-tag."

static json_t *uris_of(const char *text);
static json_t *successor_uris(const struct plan *links, const char *vhost, const char *name, struct slice there,
                              const json_t *known_tags, json_t *tags);
static bool has_address(const json_t *uris, const struct client_uri *wanted, const char *vhost);
static void add_task(const struct former_links *f, struct plan *tasks, const struct plan *links, struct slice name, json_t *record,
                     uint64_t nodes);

void former_links_close(struct former_links *f)
{
    json_decref(f->unstored);
    json_decref(f->tags);
    json_decref(f->old_tags);
    f->unstored = f->tags = f->old_tags = NULL;
}

void former_links_tag_item(const struct plan_item *link, char name[static FORMER_LINKS_NAME_SIZE])
{
    snprintf(name, FORMER_LINKS_NAME_SIZE, TAG_PREFIX "%016llx", (unsigned long long)plan_item_key(link));
}

static void read_tags(struct former_links *f, const struct topology *t, const struct plan *links)
{
    const struct registry_item *item;
    char name[FORMER_LINKS_NAME_SIZE];
    json_decref(f->tags);
    json_decref(f->old_tags);
    f->tags = json_object();
    f->old_tags = json_object();
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));) {
        if (!internal_state_name_begins(item->name, TAG_PREFIX)) continue;
        snprintf(name, sizeof name, "%.*s", (int)item->name.size, (const char *)item->name.data);
        json_object_set_new(f->old_tags, name, json_of(item->value, NULL));
    }
    for (size_t i = 0; i < links->count && json_object_size(f->old_tags); i++) {
        former_links_tag_item(&links->items[i], name);
        if (!json_object_set(f->tags, name, json_object_get(f->old_tags, name))) json_object_del(f->old_tags, name);
    }
}

bool former_links_has_successor(const struct plan *links, const struct federated *ended)
{
    json_t *uris = successor_uris(links, ended->vhost, ended->name, federated_upstream_name(ended), NULL, NULL);
    bool found = json_array_size(uris) > 0;
    json_decref(uris);
    return found;
}

void former_links_add(struct former_links *f, const struct plan *links, const struct federated *ended, const char *text,
                      struct slice queue, size_t uri_index)
{
    struct slice there = federated_upstream_name(ended);
    json_t *uris = successor_uris(links, ended->vhost, ended->name, there, NULL, NULL);
    bool is_needed = has_address(uris, &ended->upstream.uris.uris[uri_index], ended->vhost);
    json_decref(uris);
    if (is_needed) return;
    uris = uris_of(text);
    json_t *record = json_pack("{ss ss ss ss% ss% sO}", "vhost", ended->vhost, "name", ended->name, "upstream",
                               ended->upstream.name, "upstream_exchange", (const char *)there.data, there.size, "queue",
                               (const char *)queue.data, queue.size, "uri", json_array_get(uris, uri_index));
    json_decref(uris);
    if (!record) return; /* A name is not UTF-8. */
    char name[sizeof RECORD_PREFIX + 16];
    char *value = json_dumps(record, JSON_COMPACT | JSON_SORT_KEYS);
    snprintf(name, sizeof name, RECORD_PREFIX "%016llx", (unsigned long long)hash_slice(slice_str(value)));
    free(value);
    if (!f->unstored) f->unstored = json_object();
    json_object_set_new(f->unstored, name, record);
}

void former_links_plan_cleanups(struct former_links *f, const struct topology *t, const struct plan *links, uint8_t node,
                                struct plan *tasks)
{
    const struct registry_item *item;
    const char *name;
    json_t *record;
    f->may_store = topology_level_is_supported(t);
    read_tags(f, t, links);
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));)
        if (internal_state_name_begins(item->name, RECORD_PREFIX))
            add_task(f, tasks, links, item->name, json_of(item->value, NULL), UINT64_MAX);
    json_object_foreach(f->unstored, name, record)
    {
        if (!internal_state_find(t, name)) add_task(f, tasks, links, slice_str(name), json_deep_copy(record), 1ULL << node);
    }
}

/* Returns a new list with the URIs in a link's definition. */
static json_t *uris_of(const char *text)
{
    json_t *link = json_of(slice_str(text), NULL);
    json_t *uri = json_object_get(json_object_get(link, "value"), "uri");
    json_t *uris = json_is_array(uri) ? json_incref(uri) : json_pack("[O]", uri);
    json_decref(link);
    return uris;
}

/* Returns a new list with the URIs of all links from the upstream exchange `there` to an exchange of this cluster. Unless
 * `tags` is NULL, it gets each URI's tag from `known_tags`. */
static json_t *successor_uris(const struct plan *links, const char *vhost, const char *name, struct slice there,
                              const json_t *known_tags, json_t *tags)
{
    json_t *all = json_array();
    for (const struct plan_item *item = links->items; item < links->items + links->count; item++) {
        struct federated planned;
        struct err err;
        if (item->kind != PLAN_EXCHANGE_LINK || strcmp(item->name, name) != 0 || strcmp(item->vhost, vhost) != 0)
            continue;
        if (federated_read(&planned, item->text, &err)) continue;
        json_t *uris = uris_of(item->text);
        if (slice_equal(federated_upstream_name(&planned), there)) json_array_extend(all, uris);
        char tag_item[FORMER_LINKS_NAME_SIZE];
        former_links_tag_item(item, tag_item);
        json_t *tag = json_object_get(known_tags, tag_item);
        while (tags && json_array_size(tags) < json_array_size(all)) json_array_append(tags, tag ? tag : json_null());
        json_decref(uris);
        federated_close(&planned);
    }
    return all;
}

static bool has_address(const json_t *uris, const struct client_uri *wanted, const char *vhost)
{
    bool found = false;
    for (size_t i = 0; i < json_array_size(uris) && !found; i++) {
        struct client_uri uri;
        struct err err;
        if (client_uri_parse(slice_json(json_array_get(uris, i)), &uri, &err)) continue;
        client_uri_default_vhost(&uri, slice_str(vhost));
        found = client_uri_has_same_address(&uri, wanted);
        client_uri_close(&uri);
    }
    return found;
}

/* Moves `record`. The task's text changes with the successors, which makes it start again. */
static void add_task(const struct former_links *f, struct plan *tasks, const struct plan *links, struct slice name, json_t *record,
                     uint64_t nodes)
{
    const char *vhost = json_string_value(json_object_get(record, "vhost"));
    const char *exchange = json_string_value(json_object_get(record, "name"));
    if (vhost && exchange) {
        char entry[sizeof RECORD_PREFIX + 16];
        json_t *tags = json_array();
        json_object_set_new(record, "needed_at",
                            successor_uris(links, vhost, exchange, json_text(record, "upstream_exchange"), f->tags, tags));
        json_object_set_new(record, "tags", tags);
        char *text = json_dumps(record, JSON_COMPACT | JSON_SORT_KEYS);
        struct plan_item *task = plan_add(tasks, PLAN_EXCHANGE_LINK, slice_str(vhost), slice_str(exchange),
                                          json_text(record, "upstream"), slice_str(text), 0);
        snprintf(entry, sizeof entry, "%.*s", (int)name.size, (const char *)name.data);
        plan_set_entry(task, entry);
        task->is_cleanup = true;
        task->nodes = nodes;
        free(text);
    }
    json_decref(record);
}
