#include "node/runtime/link_runner/sources.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/sites/links/shovel/progress.h"
#include "router/json.h"
#include "router/shovel_sources.h"

enum { NAME_IN_QUEUE_MAX = 200 /* A longer name of a shovel is left out of its queue's name. */ };
enum { RECORD_NAME_SIZE = sizeof SHOVEL_SOURCES_PREFIX + 16 };

static char *text_of(const json_t *value)
{
    return json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
}

void sources_read(struct sources *s, const struct topology *t)
{
    const struct registry_item *item;
    sources_close(s);
    s->records = json_object();
    s->seals = s->seal.keys.count > 0;
    for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_GLOBAL_PARAMETER, &cursor));) {
        if (!internal_state_name_begins(item->name, SHOVEL_SOURCES_PREFIX)) continue;
        json_t *record = json_of(item->value, NULL);
        if (uri_seal_decrypt(&s->seal, record))
            json_object_setn(s->records, (const char *)item->name.data, item->name.size, record);
        json_decref(record);
    }
}

static bool is_sealed(const struct sources *s, const json_t *record)
{
    return s->seals && json_is_true(json_object_get(record, "static"));
}

static char *stored_text_of(const struct sources *s, const json_t *record)
{
    json_t *copy = json_deep_copy(record);
    if (is_sealed(s, record)) uri_seal_encrypt(&s->seal, copy);
    char *text = text_of(copy);
    json_decref(copy);
    return text;
}

void sources_close(struct sources *s)
{
    json_decref(s->records);
    s->records = NULL;
}

/* --- what definitions need --- */

static bool read_definition(struct shovel_definition *d, const struct plan_item *shovel)
{
    struct err err;
    json_t *value = json_of(slice_str(shovel->text), NULL);
    int code = shovel_definition_read(d, shovel->name, value, &err);
    json_decref(value);
    return !code;
}

/* Sets `has_ended`, too. */
static bool needs_queue(struct plan_item *shovel)
{
    struct shovel_definition d;
    struct shovel_progress progress;
    /* Most are decided without parsing. */
    if (!strstr(shovel->text, "\"src-exchange\"") && !strstr(shovel->text, "\"src-declarations\"")) return false;
    if (!read_definition(&d, shovel)) return false;
    shovel_progress_read(&progress, shovel->progress, &d);
    shovel->has_ended = d.src_exchange && shovel->kind == PLAN_STATIC_SHOVEL && !progress.remaining;
    bool needed = d.src_exchange && !shovel->has_ended;
    shovel_definition_close(&d);
    return needed;
}

void sources_name_queues(struct plan *p, const char *cluster_id)
{
    for (size_t i = 0; i < p->count && *cluster_id; i++) {
        struct plan_item *item = &p->items[i];
        mem_free(item->queue); /* A static shovel outlives a restore or a promotion, which changes the ID. */
        item->queue = NULL;
        if (!plan_is_shovel(item) || !needs_queue(item)) continue;
        struct buf name = {0};
        buf_printf(&name, "shovel: %s -> %s-%016llx", strlen(item->name) <= NAME_IN_QUEUE_MAX ? item->name : "",
                   cluster_id, (unsigned long long)plan_item_hash(item));
        item->queue = mem_strndup((const char *)name.data, name.size);
        buf_close(&name);
    }
}

/* Returns a new list. */
/* A record is written before the shovel has connected, so its cleanup must not log in where the shovel could not. */
#define RECORD_PRIVILEGE "privilege"

static json_t *source_uris(const struct plan_item *shovel)
{
    json_t *definition = json_of(slice_str(shovel->text), NULL);
    json_t *uri = json_object_get(definition, "src-uri");
    json_t *uris = json_is_array(uri) ? json_incref(uri) : json_pack("[O]", uri);
    json_decref(definition);
    return uris;
}

static bool name_record(const struct sources *s, const json_t *record, char name[static RECORD_NAME_SIZE])
{
    char *text = text_of(record);
    if (!text) return false;
    uint64_t hash = is_sealed(s, record) ? hash_bytes(text, strlen(text), s->seal.seed) : hash_slice(slice_str(text));
    snprintf(name, RECORD_NAME_SIZE, SHOVEL_SOURCES_PREFIX "%016llx", (unsigned long long)hash);
    free(text);
    return true;
}

static void add_if_missing(const struct sources *s, const json_t *record, json_t *missing)
{
    char name[RECORD_NAME_SIZE];
    if (!name_record(s, record, name) || json_equal(record, json_object_get(s->records, name))) return;
    char *text = stored_text_of(s, record);
    json_object_set_new(missing, name, json_string(text));
    free(text);
}

/* Each address has records of its own, because the addresses of a list may lead to different brokers. */
static void add_records_of_queue(const struct sources *s, const struct plan_item *shovel, const char *queue,
                                 const json_t *bindings, json_t *missing)
{
    json_t *uris = source_uris(shovel);
    for (size_t i = 0; i < json_array_size(uris); i++) {
        for (size_t b = 0; b < json_array_size(bindings); b++) {
            json_t *record =
                json_pack("{sbsssssssO}", "static", shovel->kind == PLAN_STATIC_SHOVEL, "vhost", shovel->vhost, "name",
                          shovel->name, "queue", queue, "uri", json_array_get(uris, i));
            json_object_update(record, json_array_get(bindings, b));
            if (shovel->privilege) json_object_set_new(record, RECORD_PRIVILEGE, json_integer(shovel->privilege));
            add_if_missing(s, record, missing);
            json_decref(record);
        }
    }
    json_decref(uris);
}

json_t *sources_missing(const struct sources *s, const struct plan_item *shovel)
{
    struct shovel_definition d;
    struct shovel_progress progress;
    json_t *missing = json_object();
    if (!shovel->queue || !read_definition(&d, shovel)) return missing;
    shovel_progress_read(&progress, shovel->progress, &d);
    add_records_of_queue(s, shovel, shovel->queue, d.src_bindings, missing);
    /* The source has chosen this name, and the cleanup uses it at every address with the node's permissions. */
    bool is_generated = !strncmp(progress.queues[0], "amq.gen", strlen("amq.gen"));
    if (is_generated) add_records_of_queue(s, shovel, progress.queues[0], d.src_bindings, missing);
    shovel_definition_close(&d);
    return missing;
}

/* A record's name is a hash under the key that has sealed it, so any other name shows that it needs the present key. */
json_t *sources_reseal(const struct sources *s)
{
    const char *item_name;
    json_t *record;
    json_t *changes = json_object();
    json_object_foreach(s->records, item_name, record)
    {
        char name[RECORD_NAME_SIZE];
        if (!is_sealed(s, record) || !name_record(s, record, name) || !strcmp(name, item_name)) continue;
        add_if_missing(s, record, changes);
        json_object_set_new(changes, item_name, json_null());
    }
    return changes;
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

static const char *const binding_keys[] = {"exchange", "key", "arguments"};
enum { BINDING_KEYS = sizeof binding_keys / sizeof binding_keys[0] };

static bool has_binding(const struct shovel_definition *d, const json_t *record)
{
    bool found = false;
    json_t *binding = json_object();
    for (size_t i = 0; i < BINDING_KEYS; i++)
        json_object_set(binding, binding_keys[i], json_object_get(record, binding_keys[i]));
    for (size_t i = 0; i < json_array_size(d->src_bindings); i++)
        found = found || json_equal(binding, json_array_get(d->src_bindings, i));
    json_decref(binding);
    return found;
}

static bool has_address(const struct shovel_definition *d, const json_t *record)
{
    struct client_uri old;
    struct err err;
    bool found = false;
    if (client_uri_parse(json_text(record, "uri"), &old, &err)) return false;
    for (const struct client_uri *uri = d->src_uris.uris; uri < d->src_uris.uris + d->src_uris.count; uri++)
        found = found || client_uri_has_same_address(uri, &old);
    client_uri_close(&old);
    return found;
}

enum binding_state {
    BINDING_NEEDED, /* or already removed */
    BINDING_OUTDATED,
    BINDING_MOVED, /* The shovel has the same binding at other addresses, which may lead to the same broker. */
};

static enum binding_state binding_state_of(const json_t *record, const struct plan_item *shovel)
{
    struct shovel_definition d;
    struct shovel_progress progress;
    if (!json_object_get(record, "exchange") || !read_definition(&d, shovel)) return BINDING_NEEDED;
    shovel_progress_read(&progress, shovel->progress, &d);
    struct slice queue = json_text(record, "queue");
    /* An earlier name can belong to another address of the list, whose queue must keep collecting messages. */
    bool is_replaced = shovel->queue && *progress.queues[0] && !slice_is(queue, shovel->queue);
    for (size_t i = 0; i < PROGRESS_QUEUES_MAX; i++) is_replaced = is_replaced && !slice_is(queue, progress.queues[i]);
    enum binding_state state = BINDING_NEEDED;
    if (!d.src_queue || !slice_is(queue, d.src_queue)) {
        if (is_replaced || !has_binding(&d, record)) state = BINDING_OUTDATED;
        else if (!has_address(&d, record)) state = BINDING_MOVED;
    }
    shovel_definition_close(&d);
    return state;
}

static json_t *without_binding(const json_t *record)
{
    json_t *copy = json_deep_copy(record);
    for (size_t i = 0; i < BINDING_KEYS; i++) json_object_del(copy, binding_keys[i]);
    return copy;
}

void sources_plan_cleanups(const struct sources *s, enum plan_kind kind, const struct plan *shovels, struct plan *tasks)
{
    const char *item_name;
    json_t *record;
    json_object_foreach(s->records, item_name, record)
    {
        if (json_is_true(json_object_get(record, "static")) != (kind == PLAN_STATIC_SHOVEL)) continue;
        bool is_abandoned = json_object_get(record, SHOVEL_SOURCES_ABANDONED) != NULL;
        const struct plan_item *shovel = is_abandoned ? NULL : shovel_of(record, kind, shovels);
        bool keeps_queue = shovel && !shovel->has_ended;
        enum binding_state state = keeps_queue ? binding_state_of(record, shovel) : BINDING_OUTDATED;
        if (state == BINDING_NEEDED) continue;
        json_t *task = keeps_queue ? json_deep_copy(record) : without_binding(record);
        if (state == BINDING_MOVED) json_object_set_new(task, "needed_at", source_uris(shovel));
        char *text = text_of(task);
        struct plan_item *item = plan_add(tasks, kind, json_text(record, "vhost"), json_text(record, "name"),
                                          slice_str(""), slice_str(text), 0);
        plan_set_entry(item, item_name);
        item->is_cleanup = true;
        item->has_ended = shovel && shovel->has_ended;
        item->privilege = (uint8_t)json_integer_value(json_object_get(record, RECORD_PRIVILEGE));
        item->nodes = shovel ? shovel->nodes : UINT64_MAX;
        free(text);
        json_decref(task);
    }
}

static bool task_has(const struct plan_item *task, const char *key)
{
    json_t *value = json_of(slice_str(task->text), NULL);
    bool found = json_object_get(value, key) != NULL;
    json_decref(value);
    return found;
}

bool sources_task_deletes(const struct plan_item *task)
{
    return !task_has(task, "exchange");
}

bool sources_task_is_abandoned(const struct plan_item *task)
{
    return task_has(task, SHOVEL_SOURCES_ABANDONED);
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
    char *text = stored_text_of(s, unbound);
    json_decref(unbound);
    return text;
}
