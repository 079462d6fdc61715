#include "node/http/state/items.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/reader.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/json/schedule_definition.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/client_memory.h"
#include "replication/sys/clock.h"
#include "router/internal_state.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/members.h"
#include "router/policy.h"

/* --- reading --- */

struct walk {
    enum registry_kind kind;
    struct slice vhost, name;
    struct buf last; /* The counted vhost, name and detail of the item that was visited last. A position would shift. */
    bool more;
    json_t *array;
};

struct look {
    struct item_name name;
    json_t *value;
};

static json_t *value_json(struct slice text)
{
    return json_loadb((const char *)text.data, text.size, JSON_DECODE_ANY, NULL);
}

static uint64_t resume(const struct topology *t, const struct walk *w)
{
    if (!w->last.size) return w->vhost.data ? registry_seek(t, w->kind, w->vhost, w->name) : 0;
    struct reader r = reader_of(buf_slice(&w->last));
    struct slice vhost = reader_counted(&r), name = reader_counted(&r), detail = reader_counted(&r);
    uint64_t cursor = registry_seek(t, w->kind, vhost, name);
    const struct registry_item *item;
    for (uint64_t next = cursor; (item = registry_next(t, w->kind, &next)); cursor = next)
        if (!slice_equal(item->vhost, vhost) || !slice_equal(item->name, name) || slice_compare(item->detail, detail) > 0) break;
    return cursor;
}

static void list_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct registry_item *item = NULL;
    struct topology *t = broker_topology(shard_broker(s));
    uint64_t cursor = resume(t, w);
    w->more = false;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        item = registry_next(t, w->kind, &cursor);
        if (!item || (w->vhost.data && !slice_equal(w->vhost, item->vhost))) return;
        bool has_other_name = w->name.data && !slice_equal(w->name, item->name);
        if (has_other_name && w->vhost.data) return;
        if (has_other_name) continue;
        if (internal_state_is(item->kind, item->name)) continue;
        json_t *o = json_object();
        json_put(o, "vhost", json_slice(item->vhost));
        json_put(o, "name", json_slice(item->name));
        json_put(o, "detail", json_slice(item->detail));
        json_put(o, "value", value_json(item->value));
        json_array_append_new(w->array, o);
    }
    w->more = true;
    buf_clear(&w->last);
    buf_put_counted(&w->last, item->vhost);
    buf_put_counted(&w->last, item->name);
    buf_put_counted(&w->last, item->detail);
}

void items_each_stored(struct http *h, enum registry_kind kind, struct slice vhost, struct sink sink)
{
    struct walk w = {.kind = kind, .vhost = vhost};
    do {
        w.array = json_array();
        shard_call_any(node_shard(h->params.node, 0), list_slice, &w);
        sink.add(sink.self, w.array);
    } while (w.more);
    buf_close(&w.last);
}

json_t *items_list(struct http *h, enum registry_kind kind, struct slice vhost)
{
    json_t *all = json_array();
    items_each_stored(h, kind, vhost, sink_of_array(all));
    return all;
}

static void look_up(struct shard *s, void *arg)
{
    struct look *l = arg;
    const struct registry_item *item =
        registry_find(broker_topology(shard_broker(s)), l->name.kind, l->name.vhost, l->name.name, l->name.detail);
    if (item && !internal_state_is(item->kind, item->name)) l->value = value_json(item->value);
}

json_t *item_get(struct http *h, struct item_name name)
{
    struct look l = {name, NULL};
    shard_call_any(node_shard(h->params.node, 0), look_up, &l);
    return l.value;
}

bool user_answer(struct request *r, struct slice user, struct answer *a)
{
    json_t *found = item_get(r->http, (struct item_name){.kind = REGISTRY_USER, .name = user});
    json_decref(found);
    if (!found) answer_not_found(a);
    return found != NULL;
}

/* --- changing --- */

static bool change(struct http *h, const struct topology_command *c, struct refusal *why)
{
    struct node_change_result result;
    *why = (struct refusal){0};
    if (!node_change(h->params.node, c, &result)) return true;
    why->code = result.reply_code;
    snprintf(why->text, sizeof why->text, "%s", result.text);
    return false;
}

struct examination {
    const struct topology_command *command;
    struct topology_result result;
};

static void examine_on_shard(struct shard *s, void *arg)
{
    struct examination *e = arg;
    topology_examine(broker_topology(shard_broker(s)), e->command, &e->result);
}

/* Refuses what change() would refuse, and changes nothing. */
static bool examine(struct http *h, const struct topology_command *c, struct refusal *why)
{
    struct examination e = {.command = c};
    if (registry_check_proposal(c, &e.result)) shard_call_any(node_shard(h->params.node, 0), examine_on_shard, &e);
    rule_refuse_text(why, e.result.reply_code, slice_str(e.result.text));
    return !e.result.reply_code;
}

/* Returns a key of a link, or of an entry of an upstream set, that is new in version 1.3. Borrows `value`, which can be NULL. */
static const char *link_key_of_1_3(const json_t *value)
{
    static const char *const keys[] = {"downstream-name", "dest-discard-unroutable"};
    for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
        if (json_object_get(value, keys[k])) return keys[k];
        for (size_t i = 0; i < json_array_size(value); i++)
            if (json_object_get(json_array_get(value, i), keys[k])) return keys[k];
    }
    return NULL;
}

static bool is_schedule(struct item_name n)
{
    return n.kind == REGISTRY_PARAMETER && slice_is(n.name, SCHEDULE_COMPONENT);
}

/* Any node can be chosen to run a link, and an older one would reject the definition and leave the link down. It would take a
 * combining policy for an ordinary one. */
static bool check_level(struct http *h, struct item_name n, const json_t *value, struct refusal *why)
{
    const char *key = n.kind == REGISTRY_PARAMETER && link_is_component(n.name) ? link_key_of_1_3(value) : NULL;
    if (n.kind == REGISTRY_POLICY && json_object_get(value, POLICY_COMBINE_KEY)) key = POLICY_COMBINE_KEY;
    if (is_schedule(n)) key = SCHEDULE_COMPONENT;
    if (!key || cluster_level(h) >= LEVEL_OF_VERSION_1_3) return true;
    *why = (struct refusal){.code = 400};
    snprintf(why->text, sizeof why->text, "the key '%s' requires feature level %d; start and upgrade all nodes first", key,
             LEVEL_OF_VERSION_1_3);
    return false;
}

struct schedule_count {
    struct item_name name;
    size_t others;
};

static void count_schedules(struct shard *s, void *arg)
{
    struct schedule_count *c = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct registry_item *item;
    if (registry_find(t, c->name.kind, c->name.vhost, c->name.name, c->name.detail)) return;
    for (uint64_t cursor = registry_seek(t, REGISTRY_PARAMETER, c->name.vhost, c->name.name);
         (item = registry_next(t, REGISTRY_PARAMETER, &cursor)) && slice_equal(item->vhost, c->name.vhost);)
        c->others += slice_equal(item->name, c->name.name);
}

static bool check_schedule(struct http *h, struct item_name n, const json_t *value, struct refusal *why)
{
    struct schedule_definition d;
    struct schedule_count count = {n};
    struct err err;
    bool is_valid = schedule_definition_read(&d, value, &err) && recurrence_next(&d.rule, 0, &(uint64_t){0}, &err);
    schedule_definition_close(&d);
    shard_call_any(node_shard(h->params.node, 0), count_schedules, &count);
    if (!is_valid) rule_refuse(why, 400, "Validation failed\n\n%s\n", err.text);
    else if (count.others >= SCHEDULES_PER_VHOST_MAX) rule_refuse(why, 400, "a vhost can have %d schedules", SCHEDULES_PER_VHOST_MAX);
    return is_valid && count.others < SCHEDULES_PER_VHOST_MAX;
}

/* Shovels and upstreams are the layer above's: it knows what a sound one is. */
static bool check_parameter(struct http *h, struct item_name n, struct slice value, struct refusal *why)
{
    const struct http_links *links = atomic_load(&h->links);
    struct err err;
    if (n.kind != REGISTRY_PARAMETER || !links) return true;
    char *component = mem_strndup((const char *)n.name.data, n.name.size);
    char *name = mem_strndup((const char *)n.detail.data, n.detail.size);
    bool sound = !links->check(links->self, component, name, value, &err);
    if (!sound) {
        *why = (struct refusal){.code = 400};
        snprintf(why->text, sizeof why->text, "Validation failed\n\n%s\n", err.text);
    }
    mem_free(component);
    mem_free(name);
    return sound;
}

bool item_command(struct http *h, struct item_name n, json_t *value, struct buf *canonical, struct topology_command *c,
                  struct refusal *why)
{
    struct err err;
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    bool json = text && registry_canonical(slice_str(text), canonical, &err);
    bool ok = json && check_parameter(h, n, buf_slice(canonical), why) && check_level(h, n, value, why) &&
              (!is_schedule(n) || check_schedule(h, n, value, why));
    *c = registry_set_command(n.kind, n.vhost, n.name, n.detail, buf_slice(canonical));
    if (!json) {
        *why = (struct refusal){.code = 400};
        snprintf(why->text, sizeof why->text, "%s", text ? err.text : "the value is not valid JSON");
    }
    free(text);
    json_decref(value);
    return ok;
}

bool item_update_command(struct http *h, struct item_name n, json_t *value, struct buf *canonical, struct topology_command *c,
                         struct refusal *why)
{
    *c = registry_clear_command(n.kind, n.vhost, n.name, n.detail);
    return !value || item_command(h, n, value, canonical, c, why);
}

/* A vhost may hold so much in policies and parameters, however short memory is. */
enum { ASSURED_ITEM_BYTES = 256 << 10, ITEM_OVERHEAD_BYTES = 512 };

struct admission {
    struct item_name name;
    size_t size;
    bool is_refused;
};

static void admit_on_shard(struct shard *s, void *arg)
{
    static const enum registry_kind kinds[] = {REGISTRY_POLICY, REGISTRY_PARAMETER};
    struct admission *a = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct registry_item *item = registry_find(t, a->name.kind, a->name.vhost, a->name.name, a->name.detail);
    if ((item && item->value.size >= a->size) || !object_memory_is_short(shard_object_budget(s)->totals)) return;
    size_t bytes = 0;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        uint64_t cursor = registry_seek(t, kinds[i], a->name.vhost, (struct slice){0});
        while (bytes < ASSURED_ITEM_BYTES && (item = registry_next(t, kinds[i], &cursor)) && slice_equal(item->vhost, a->name.vhost))
            bytes += item->value.size + ITEM_OVERHEAD_BYTES;
    }
    a->is_refused = bytes >= ASSURED_ITEM_BYTES;
}

/* A tenant's policies and parameters must not raise the memory alarm. As in object_budget.h, what exists stays. */
static bool admit(struct request *r, struct item_name n, const struct topology_command *c, struct refusal *why)
{
    struct admission a = {n, c->arguments.size};
    if (c->type != TOPOLOGY_SET || (n.kind != REGISTRY_POLICY && n.kind != REGISTRY_PARAMETER)) return true;
    if (r->trusted || caller_has(r, TAG_ADMINISTRATOR)) return true;
    shard_call_any(node_shard(r->http->params.node, 0), admit_on_shard, &a);
    if (a.is_refused)
        rule_refuse(why, 400, "no memory for more policies and parameters in vhost '%.*s'; delete unused ones", SLICE_ARG(n.vhost));
    return !a.is_refused;
}

/* A change that got no reply (541) may still take effect, so it is audited too. */
static bool change_item(struct request *r, struct item_name n, const struct topology_command *c, struct refusal *why)
{
    if (internal_state_is(n.kind, n.name)) {
        *why = (struct refusal){.code = 400, .text = "names that begin with " INTERNAL_STATE_PREFIX " are reserved"};
        return false;
    }
    if (!admit(r, n, c, why)) return false;
    if (r->is_dry_run) return examine(r->http, c, why);
    json_t *before = item_get(r->http, n), *after = c->type == TOPOLOGY_SET ? value_json(c->arguments) : NULL;
    bool done = change(r->http, c, why);
    if (done || why->code == 541) audit_item_change(r, n, before, after, !done);
    json_decref(before);
    json_decref(after);
    return done;
}

bool item_set_quietly(struct request *r, struct item_name n, json_t *value, struct refusal *why)
{
    struct buf canonical = {0};
    struct topology_command c;
    if (is_schedule(n)) {
        json_t *stored = item_get(r->http, n);
        value = schedule_definition_keep_creation(value, stored);
        if (!stored) json_object_set_new(value, SCHEDULE_CREATED_KEY, json_number(clock_wall_ms()));
        json_decref(stored);
    }
    bool ok = item_command(r->http, n, value, &canonical, &c, why) && change_item(r, n, &c, why);
    buf_close(&canonical);
    return ok;
}

void items_set_together(struct request *r, struct item_update *updates, size_t count)
{
    struct proposal {
        struct item_update *update;
        struct buf canonical;
        json_t *before;
    } *proposals = mem_zalloc(count * sizeof *proposals);
    struct topology_command *commands = mem_zalloc(count * sizeof *commands);
    struct node_change_result *results = mem_zalloc(count * sizeof *results);
    size_t proposed = 0;
    for (size_t i = 0; i < count; i++) {
        struct item_update *u = &updates[i];
        struct buf canonical = {0};
        u->why = (struct refusal){0};
        if (item_update_command(r->http, u->name, u->value, &canonical, &commands[proposed], &u->why) &&
            admit(r, u->name, &commands[proposed], &u->why))
            proposals[proposed++] = (struct proposal){u, canonical, item_get(r->http, u->name)};
        else buf_close(&canonical);
        u->value = NULL;
    }
    if (proposed) node_change_together(r->http->params.node, commands, results, proposed);
    for (size_t i = 0; i < proposed; i++) {
        struct item_update *u = proposals[i].update;
        json_t *after = value_json(commands[i].arguments);
        uint16_t code = results[i].reply_code;
        if (code) rule_refuse_text(&u->why, code, slice_str(results[i].text));
        if (!code || code == 541) audit_item_change(r, u->name, proposals[i].before, after, code != 0);
        json_decref(after);
        json_decref(proposals[i].before);
        buf_close(&proposals[i].canonical);
    }
    mem_free(results);
    mem_free(commands);
    mem_free(proposals);
}

static void answer_change(struct answer *a, const struct refusal *why)
{
    switch (why->code) {
    case 404:
        answer_not_found(a);
        break;
    case 412:
        answer_error(a, 412, "precondition_failed", why->text);
        break;
    case 541:
        answer_error(a, 503, "service_unavailable", why->text);
        break;
    default:
        answer_error(a, 400, "bad_request", why->text);
        break;
    }
}

bool item_set(struct request *r, struct item_name n, json_t *value, struct answer *a)
{
    struct refusal why;
    if (item_set_quietly(r, n, value, &why)) return true;
    answer_change(a, &why);
    return false;
}

bool item_clear_quietly(struct request *r, struct item_name n, struct refusal *why)
{
    struct topology_command c = registry_clear_command(n.kind, n.vhost, n.name, n.detail);
    return change_item(r, n, &c, why);
}

bool item_clear(struct request *r, struct item_name n, struct answer *a)
{
    struct refusal why;
    if (item_clear_quietly(r, n, &why)) return true;
    answer_change(a, &why);
    return false;
}

bool item_change(struct request *r, const struct topology_command *c, struct answer *a)
{
    struct refusal why;
    if (change(r->http, c, &why)) return true;
    answer_change(a, &why);
    return false;
}

void item_put(struct request *r, struct item_name n, json_t *value, struct answer *a)
{
    json_t *before = item_get(r->http, n);
    if (item_set(r, n, value, a)) answer_done(a, !before);
    json_decref(before);
}

void item_delete(struct request *r, struct item_name n, struct answer *a)
{
    if (item_clear(r, n, a)) answer_done(a, false);
}

/* --- showing --- */

/* Where an item's names stand in what the API shows; NULL: nowhere. `nested`: the value is a member of its own. */
static const struct shape {
    const char *vhost, *name, *detail;
    bool nested;
} shapes[REGISTRY_KIND_COUNT] = {
    [REGISTRY_VHOST] = {NULL, "name", NULL, false},
    [REGISTRY_USER] = {NULL, "name", NULL, false},
    [REGISTRY_PERMISSION] = {"vhost", "user", NULL, false},
    [REGISTRY_TOPIC_PERMISSION] = {"vhost", "user", "exchange", false},
    [REGISTRY_VHOST_LIMIT] = {"vhost", "limit", NULL, true},
    [REGISTRY_USER_LIMIT] = {NULL, "user", "limit", true},
    [REGISTRY_POLICY] = {"vhost", "name", NULL, false},
    [REGISTRY_OPERATOR_POLICY] = {"vhost", "name", NULL, false},
    [REGISTRY_PARAMETER] = {"vhost", "component", "name", true},
    [REGISTRY_GLOBAL_PARAMETER] = {NULL, "name", NULL, true},
};

json_t *item_json(enum registry_kind kind, const json_t *item)
{
    const struct shape *shape = &shapes[kind];
    const char *const targets[] = {shape->vhost, shape->name, shape->detail}, *const sources[] = {"vhost", "name",
                                                                                                  "detail"};
    json_t *o = json_object(), *value = json_object_get(item, "value");
    for (size_t i = 0; i < 3; i++)
        if (targets[i]) json_object_set(o, targets[i], json_object_get(item, sources[i]));
    if (kind == REGISTRY_PARAMETER && parameter_has_owner(slice_json(json_object_get(item, "name"))))
        json_put(o, "value", link_with_owner(value, (struct slice){0}));
    else if (shape->nested) json_object_set(o, "value", value);
    else json_object_update_missing(o, value);
    if (is_schedule((struct item_name){kind, .name = json_text(item, "name")}))
        json_object_del(json_object_get(o, "value"), SCHEDULE_CREATED_KEY);
    if ((kind == REGISTRY_POLICY || kind == REGISTRY_OPERATOR_POLICY)) {
        if (!json_object_get(o, "priority")) json_put(o, "priority", json_integer(0));
        if (!json_object_get(o, "apply-to")) json_put(o, "apply-to", json_string("all"));
    }
    return o;
}

void items_each(struct http *h, struct item_name wanted, struct sink sink)
{
    struct walk w = {.kind = wanted.kind, .vhost = wanted.vhost, .name = wanted.name};
    if (!shapes[wanted.kind].vhost && !w.vhost.data) w.vhost = slice_str(""); /* A walk within one vhost can seek the name. */
    do {
        w.array = json_array();
        shard_call_any(node_shard(h->params.node, 0), list_slice, &w);
        for (size_t i = 0; i < json_array_size(w.array); i++)
            json_array_set_new(w.array, i, item_json(wanted.kind, json_array_get(w.array, i)));
        sink.add(sink.self, w.array);
    } while (w.more);
    buf_close(&w.last);
}

json_t *items_matching(struct http *h, struct item_name wanted)
{
    json_t *shown = json_array();
    items_each(h, wanted, sink_of_array(shown));
    return shown;
}

json_t *items_shown(struct http *h, enum registry_kind kind, struct slice vhost)
{
    return items_matching(h, (struct item_name){.kind = kind, .vhost = vhost});
}

void items_answer(struct request *r, struct item_name wanted, json_t *(*prepare)(struct request *r, json_t *batch),
                  const char *order, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, order);
    items_each(r->http, wanted, listing_prepared_sink(&listing, prepare));
    listing_finish(&listing, listing.count, listing.count, a);
}

json_t *words_of(const json_t *value)
{
    json_t *list = json_array();
    if (json_is_array(value)) json_array_extend(list, (json_t *)value);
    const char *at = json_is_string(value) ? json_string_value(value) : "";
    while (*at) {
        size_t skip = strspn(at, ", ");
        at += skip;
        size_t size = strcspn(at, ", ");
        if (size) json_array_append_new(list, json_stringn(at, size));
        at += size;
    }
    return list;
}
