#include "node/runtime/link_runner/sources.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/sites/links/shovel/definition.h"
#include "router/internal_state.h"
#include "router/json.h"

#define RECORD_PREFIX INTERNAL_STATE_PREFIX "shovel-source."

enum { NAME_IN_QUEUE_MAX = 200 /* A longer name of a shovel is left out of its queue's name. */ };

static char *text_of(const json_t *value)
{
    return json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
}

void sources_read(struct sources *s, const struct topology *t)
{
    const struct registry_item *item;
    sources_close(s);
    s->records = json_object();
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));)
        if (internal_state_name_begins(item->name, RECORD_PREFIX))
            json_object_setn_new(s->records, (const char *)item->name.data, item->name.size,
                                 json_of(item->value, NULL));
}

void sources_close(struct sources *s)
{
    json_decref(s->records);
    s->records = NULL;
}

/* --- what definitions need --- */

/* A static shovel that ends by itself stays in the configuration, so nothing would ever delete its queue. */
static bool needs_queue(const struct plan_item *shovel)
{
    struct shovel_definition d;
    struct err err;
    if (!strstr(shovel->text, "\"src-exchange\"")) return false; /* Most are decided without parsing. */
    json_t *value = json_of(slice_str(shovel->text), NULL);
    int code = shovel_definition_read(&d, shovel->name, value, &err);
    json_decref(value);
    if (code) return false;
    bool ends = d.delete_after != SHOVEL_NEVER || d.delete_after_duration_s;
    bool needed = d.src_exchange && !(ends && shovel->kind == PLAN_STATIC_SHOVEL);
    shovel_definition_close(&d);
    return needed;
}

void sources_name_queues(struct plan *p, const char *cluster_id)
{
    for (size_t i = 0; i < p->count && *cluster_id; i++) {
        struct plan_item *item = &p->items[i];
        if (!plan_is_shovel(item) || item->queue || !needs_queue(item)) continue;
        struct buf name = {0};
        buf_printf(&name, "shovel: %s -> %s-%016llx", strlen(item->name) <= NAME_IN_QUEUE_MAX ? item->name : "",
                   cluster_id, (unsigned long long)plan_item_hash(item));
        item->queue = mem_strndup((const char *)name.data, name.size);
        buf_close(&name);
    }
}

static const char *key_of(const json_t *definition)
{
    const char *key = json_string_value(json_object_get(definition, "src-exchange-key"));
    return key ? key : "";
}

static void add_if_missing(const struct sources *s, json_t *record, json_t *missing)
{
    char *text = text_of(record);
    if (!text) return;
    struct buf name = {0};
    buf_printf(&name, RECORD_PREFIX "%016llx", (unsigned long long)hash_slice(slice_str(text)));
    if (!json_equal(record, json_object_getn(s->records, (const char *)name.data, name.size)))
        json_object_setn(missing, (const char *)name.data, name.size, record);
    buf_close(&name);
    free(text);
}

/* Each address has a record of its own, because the addresses of a list may lead to different brokers. */
json_t *sources_missing(const struct sources *s, const struct plan_item *shovel)
{
    json_t *missing = json_object();
    if (!shovel->queue) return missing;
    json_t *definition = json_of(slice_str(shovel->text), NULL), *uris = json_object_get(definition, "src-uri");
    for (size_t i = 0; i < (json_is_array(uris) ? json_array_size(uris) : 1); i++) {
        json_t *record =
            json_pack("{sbsssssssOsOss}", "static", shovel->kind == PLAN_STATIC_SHOVEL, "vhost", shovel->vhost, "name",
                      shovel->name, "queue", shovel->queue, "uri", json_is_array(uris) ? json_array_get(uris, i) : uris,
                      "exchange", json_object_get(definition, "src-exchange"), "key", key_of(definition));
        add_if_missing(s, record, missing);
        json_decref(record);
    }
    json_decref(definition);
    return missing;
}

/* --- what is left over --- */

static const struct plan_item *shovel_of(const json_t *record, enum plan_kind kind, const struct plan *shovels)
{
    struct slice vhost = json_text(record, "vhost"), name = json_text(record, "name");
    for (size_t i = 0; i < shovels->count; i++) {
        const struct plan_item *item = &shovels->items[i];
        if (item->kind == kind && slice_is(name, item->name) && slice_is(vhost, item->vhost)) return item;
    }
    return NULL;
}

/* The address is not compared: another address may lead to the same broker, where the binding is still needed. */
static bool binding_is_outdated(const json_t *record, const struct plan_item *shovel)
{
    json_t *definition = json_of(slice_str(shovel->text), NULL), *exchange = json_object_get(record, "exchange");
    bool same = json_equal(exchange, json_object_get(definition, "src-exchange")) &&
                slice_is(json_text(record, "key"), key_of(definition));
    bool read_by_name = json_equal(json_object_get(record, "queue"), json_object_get(definition, "src-queue"));
    json_decref(definition);
    return exchange && !same && !read_by_name;
}

static json_t *without_binding(const json_t *record)
{
    json_t *copy = json_deep_copy(record);
    json_object_del(copy, "exchange");
    json_object_del(copy, "key");
    return copy;
}

void sources_plan_cleanups(const struct sources *s, enum plan_kind kind, const struct plan *shovels, struct plan *tasks)
{
    const char *item_name;
    json_t *record;
    json_object_foreach(s->records, item_name, record)
    {
        if (json_is_true(json_object_get(record, "static")) != (kind == PLAN_STATIC_SHOVEL)) continue;
        const struct plan_item *shovel = shovel_of(record, kind, shovels);
        if (shovel && !binding_is_outdated(record, shovel)) continue;
        json_t *task = shovel ? json_incref(record) : without_binding(record);
        char *text = text_of(task);
        struct plan_item *item = plan_add(tasks, kind, json_text(record, "vhost"), json_text(record, "name"),
                                          slice_str(""), slice_str(text), 0);
        plan_set_entry(item, item_name);
        item->is_cleanup = true;
        item->nodes = shovel ? shovel->nodes : UINT64_MAX;
        free(text);
        json_decref(task);
    }
}

bool sources_task_deletes(const struct plan_item *task)
{
    json_t *value = json_of(slice_str(task->text), NULL);
    bool deletes = !json_object_get(value, "exchange");
    json_decref(value);
    return deletes;
}

/* After an unbind the queue is still there, so one record of its address must remain. */
char *sources_after_cleanup(const struct sources *s, const struct plan_item *task)
{
    const char *item_name;
    json_t *record, *own = json_object_get(s->records, task->entry);
    if (!own || sources_task_deletes(task)) return NULL;
    json_object_foreach(s->records, item_name, record)
    {
        bool same_queue = json_equal(json_object_get(record, "queue"), json_object_get(own, "queue")) &&
                          json_equal(json_object_get(record, "uri"), json_object_get(own, "uri"));
        if (same_queue && strcmp(item_name, task->entry) > 0) return NULL; /* The last in this order always remains. */
    }
    json_t *unbound = without_binding(own);
    char *text = text_of(unbound);
    json_decref(unbound);
    return text;
}
