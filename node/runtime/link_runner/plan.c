#include "node/runtime/link_runner/plan.h"

#include <jansson.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/sites/links/bridge/privilege.h"
#include "node/sites/links/federation/find.h"
#include "node/sites/links/shovel/definition.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/registry.h"

static void close_item(struct plan_item *item)
{
    mem_free(item->vhost);
    mem_free(item->name);
    mem_free(item->upstream);
    mem_free(item->text);
    mem_free(item->entry);
    mem_free(item->queue);
    mem_free(item->progress);
}

void plan_close(struct plan *p)
{
    for (size_t i = 0; i < p->count; i++) close_item(&p->items[i]);
    mem_free(p->items);
    *p = (struct plan){0};
}

struct plan_item *plan_add(struct plan *p, enum plan_kind kind, struct slice vhost, struct slice name,
                           struct slice upstream, struct slice text, uint32_t group)
{
    p->items = mem_grow(p->items, &p->capacity, p->count + 1, sizeof *p->items);
    p->items[p->count++] = (struct plan_item){.kind = (uint8_t)kind,
                                              .vhost = mem_slice_dup(vhost),
                                              .name = mem_slice_dup(name),
                                              .upstream = mem_slice_dup(upstream),
                                              .text = mem_slice_dup(text),
                                              .group = group,
                                              .entry = mem_strdup(""),
                                              .nodes = UINT64_MAX};
    return &p->items[p->count - 1];
}

void plan_set_entry(struct plan_item *item, const char *entry)
{
    mem_free(item->entry);
    item->entry = mem_strdup(entry);
}

void plan_add_copy(struct plan *p, const struct plan_item *item)
{
    struct plan_item *added = plan_add(p, (enum plan_kind)item->kind, slice_str(item->vhost), slice_str(item->name),
                                       slice_str(item->upstream), slice_str(item->text), item->group);
    plan_set_entry(added, item->entry);
    added->queue = item->queue ? mem_strdup(item->queue) : NULL;
    added->nodes = item->nodes;
    added->hold = item->hold;
    added->privilege = item->privilege;
    added->is_cleanup = item->is_cleanup;
}

void plan_remove(struct plan *p, size_t index)
{
    close_item(&p->items[index]);
    p->items[index] = p->items[--p->count];
}

uint64_t plan_item_key(const struct plan_item *item)
{
    const char *const texts[] = {item->vhost, item->name, item->upstream, item->entry, item->text};
    uint64_t key = item->kind;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) key = hash_bytes(texts[i], strlen(texts[i]), key);
    return key;
}

const struct plan_item *plan_find(const struct plan *p, const struct plan_item *like)
{
    for (size_t i = 0; i < p->count; i++)
        if (plan_same(&p->items[i], like)) return &p->items[i];
    return NULL;
}

bool plan_is_shovel(const struct plan_item *item)
{
    return item->kind == PLAN_SHOVEL || item->kind == PLAN_STATIC_SHOVEL;
}

static void add_federation_link(void *arg, const struct federation_link *link)
{
    struct plan_item *item = plan_add(arg, link->is_queue ? PLAN_QUEUE_LINK : PLAN_EXCHANGE_LINK, link->vhost,
                                      link->name, slice_str(link->upstream), slice_str(link->text), link->group);
    plan_set_entry(item, link->entry);
}

void plan_read_topology(struct plan *p, const struct topology *t, const char *cluster_name)
{
    const struct registry_item *item;
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_PARAMETER, &cursor));)
        if (slice_is(item->name, "shovel"))
            plan_add(p, PLAN_SHOVEL, item->vhost, item->detail, slice_str(""), item->value, 0);
    federation_find(t, cluster_name, add_federation_link, p);
    for (size_t i = 0; i < p->count; i++) {
        char *owner = plan_item_owner(&p->items[i]);
        p->items[i].privilege = (uint8_t)link_privilege_of(t, slice_str(owner));
        mem_free(owner);
    }
}

char *plan_item_owner(const struct plan_item *item)
{
    json_t *json = json_of(slice_str(item->text), NULL);
    struct slice owner = link_owner(plan_is_shovel(item) ? json : json_object_get(json, "value"));
    char *copy = mem_strndup(owner.size ? (const char *)owner.data : "", owner.size);
    json_decref(json);
    return copy;
}

bool plan_same(const struct plan_item *a, const struct plan_item *b)
{
    return a->kind == b->kind && !strcmp(a->name, b->name) && !strcmp(a->vhost, b->vhost) &&
           !strcmp(a->upstream, b->upstream) && !strcmp(a->entry, b->entry);
}

uint64_t plan_item_hash(const struct plan_item *item)
{
    const char *const names[] = {item->vhost, item->name, item->upstream, item->entry};
    uint64_t hash = item->kind;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) hash = hash_bytes(names[i], strlen(names[i]), hash);
    return hash;
}

const char *plan_kind_word(const struct plan_item *item)
{
    static const char *const words[] = {"shovel", "static-shovel", "exchange-federation", "queue-federation"};
    return words[item->kind];
}

/* --- static shovels --- */

/* shovel.NAME.KEY; NAME may have dots, KEY has none. */
static bool split(const char *pair, char name[static CONFIG_TEXT_MAX], const char **key)
{
    const char *begin = strchr(pair, '.'), *end = strrchr(pair, '.');
    if (!begin || end <= begin + 1 || !end[1]) return false;
    size_t size = (size_t)(end - begin - 1);
    memcpy(name, begin + 1, size);
    name[size] = 0;
    *key = end + 1;
    return true;
}

/* KEY-N is element N of a list, from 1. So a list can be longer than one value, and an address in it can be encrypted. */
static int add_key(json_t *shovel, const char *key, const char *text, struct err *err)
{
    static const char *const lists[] = {"src-uri", "dest-uri", "src-declarations", "dest-declarations"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        size_t size = strlen(lists[i]);
        char *end;
        if (strncmp(key, lists[i], size) != 0 || key[size] != '-') continue;
        unsigned long number = strtoul(key + size + 1, &end, 10);
        if (*end || !number || number > CONFIG_SHOVEL_KEYS_MAX) break;
        json_t *element = *text == '{' ? json_loads(text, 0, NULL) : json_string(text);
        if (!element) return (int)err_set(err, ERR_INVALID, "%s is not valid JSON, or not UTF-8", key);
        if (!json_is_array(json_object_get(shovel, lists[i]))) json_object_set_new(shovel, lists[i], json_array());
        json_t *list = json_object_get(shovel, lists[i]);
        while (json_array_size(list) < number) json_array_append_new(list, json_null()); /* A gap is refused later. */
        json_array_set_new(list, number - 1, element);
        return 0;
    }
    return shovel_definition_add(shovel, key, text, err);
}

static int read_pairs(json_t *shovels, const struct config_pair *pairs, struct err *err)
{
    for (size_t i = 0; i < CONFIG_SHOVEL_KEYS_MAX && *pairs[i].name; i++) {
        char name[CONFIG_TEXT_MAX];
        const char *key;
        if (!split(pairs[i].name, name, &key))
            return (int)err_set(err, ERR_INVALID, "%s: expected a key of the form shovel.NAME.KEY", pairs[i].name);
        json_t *shovel = json_object_get(shovels, name);
        if (!shovel) {
            shovel = json_object();
            json_object_set_new(shovels, name, shovel);
        }
        int code = add_key(shovel, key, pairs[i].value, err);
        if (code) return (int)err_wrap(err, "shovel.%s", name);
    }
    return 0;
}

int plan_read_config(struct plan *p, const struct config_pair *pairs, struct err *err)
{
    json_t *shovels = json_object(), *value;
    const char *name;
    int code = read_pairs(shovels, pairs, err);
    json_object_foreach(shovels, name, value)
    {
        struct shovel_definition d;
        if (code) break;
        code = shovel_definition_read(&d, name, value, err);
        if (code) err_wrap(err, "shovel.%s", name);
        else shovel_definition_close(&d);
    }
    if (!code) json_object_foreach(shovels, name, value)
        {
            char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
            plan_add(p, PLAN_STATIC_SHOVEL, slice_str(""), slice_str(name), slice_str(""), slice_str(text), 0);
            free(text);
        }
    json_decref(shovels);
    return code;
}

/* --- owners --- */

/* Rendezvous hashing: when a node comes or goes only the links that it wins or had move. */
uint8_t plan_owner(const struct plan_item *item, uint64_t nodes)
{
    uint64_t best = 0;
    uint8_t owner = 0;
    uint64_t key = hash_bytes(item->upstream, strlen(item->upstream), 0);
    key ^= hash_bytes(item->name, strlen(item->name), hash_bytes(item->vhost, strlen(item->vhost), item->kind));
    for (uint8_t node = 1; node < 64; node++) {
        uint64_t score = hash_u64(key ^ hash_u64(node));
        if (!(nodes >> node & 1) || (owner && score <= best)) continue;
        best = score;
        owner = node;
    }
    return owner;
}
