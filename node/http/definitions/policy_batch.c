#include "node/http/definitions/policy_batch.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/http/definitions/destinations.h"
#include "node/http/definitions/rehearsal.h"
#include "router/json.h"
#include "router/queue_arguments.h"
#include "router/vhost_objects.h"

void policy_batch_add(struct policy_batch *b, struct item_name name, json_t *value)
{
    struct buf key = {0};
    buf_put_u8(&key, (uint8_t)name.kind);
    buf_put_counted(&key, name.vhost);
    buf_put_slice(&key, name.name);
    if (!b->positions) b->positions = json_object();
    const json_t *position = json_object_getn(b->positions, (const char *)key.data, key.size);
    if (!position) json_object_setn_new_nocheck(b->positions, (const char *)key.data, key.size, json_integer((json_int_t)b->count));
    buf_close(&key);
    if (position) {
        struct item_update *u = &b->updates[json_integer_value(position)];
        json_decref(u->value);
        u->value = value;
        return;
    }
    b->updates = mem_grow(b->updates, &b->capacity, b->count + 1, sizeof *b->updates);
    b->updates[b->count++] = (struct item_update){.name = name, .value = value};
}

struct queue_search {
    struct slice vhost;
    bool needs_dead_letter_argument;
    bool found;
};

static bool has_dead_letter_argument(const struct queue_record *queue)
{
    struct queue_settings settings;
    return queue_arguments_decode(queue->arguments, &settings, NULL) && settings.has_dead_letter_exchange;
}

static void search_queues(struct shard *s, void *arg)
{
    struct queue_search *search = arg;
    struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *queue;
    for (uint64_t cursor = 0; !search->found && (queue = vhost_next_queue(t, search->vhost, &cursor));)
        search->found = !search->needs_dead_letter_argument || has_dead_letter_argument(queue);
}

/* Returns true if the definition of a stored policy passes the test. */
static bool any_stored(struct http *h, enum registry_kind kind, struct slice vhost, bool (*test)(const json_t *definition))
{
    json_t *existing = items_shown(h, kind, vhost);
    bool found = false;
    for (size_t i = 0; i < json_array_size(existing) && !found; i++)
        found = test(json_object_get(json_array_get(existing, i), "definition"));
    json_decref(existing);
    return found;
}

bool policy_batch_needs_bindings(const struct policy_batch *b, struct http *h)
{
    struct queue_search search = {0};
    json_t *vhosts = json_object(); /* whether a new policy names a destination */
    for (const struct item_update *u = b->updates; b->count && u < b->updates + b->count; u++) {
        const char *vhost = (const char *)u->name.vhost.data;
        if (!u->name.vhost.size || json_is_true(json_object_getn(vhosts, vhost, u->name.vhost.size))) continue;
        bool names = destinations_are_named_by(json_object_get(u->value, "definition"));
        json_object_setn_new_nocheck(vhosts, vhost, u->name.vhost.size, json_boolean(names));
    }
    for (void *at = json_object_iter(vhosts); at && !search.found; at = json_object_iter_next(vhosts, at)) {
        search.vhost = slice_of(json_object_iter_key(at), json_object_iter_key_len(at));
        search.needs_dead_letter_argument =
            !json_is_true(json_object_iter_value(at)) && !any_stored(h, REGISTRY_POLICY, search.vhost, destinations_are_named_by);
        shard_call_any(node_shard(h->params.node, 0), search_queues, &search);
    }
    json_decref(vhosts);
    return search.found;
}

static bool has_limit(const json_t *definition)
{
    static const char *const keys[] = {"max-length", "max-length-bytes", "max-age", "message-ttl",
                                       "expires",    "delivery-limit",   "overflow"};
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        if (json_object_get(definition, keys[i])) return true;
    return false;
}

static bool can_lose_messages(const json_t *definition)
{
    return has_limit(definition) || destinations_are_named_by(definition);
}

/* A policy with a destination must not be held back, because its queues would discard their dead letters. */
static bool only_discards(const json_t *policy)
{
    const json_t *definition = json_object_get(policy, "definition");
    return has_limit(definition) && !destinations_are_named_by(definition);
}

/* Returns true if the vhost has queues, and a new or stored policy can cost them messages. */
static bool has_messages_at_risk(const struct policy_batch *b, struct http *h, struct slice vhost)
{
    struct queue_search search = {.vhost = vhost};
    bool has_limits = false;
    for (size_t i = 0; i < b->count; i++)
        has_limits |= slice_equal(b->updates[i].name.vhost, vhost) && can_lose_messages(json_object_get(b->updates[i].value, "definition"));
    shard_call_any(node_shard(h->params.node, 0), search_queues, &search);
    return search.found && (has_limits || any_stored(h, REGISTRY_POLICY, vhost, can_lose_messages) ||
                            any_stored(h, REGISTRY_OPERATOR_POLICY, vhost, can_lose_messages));
}

json_t *policy_batch_list_changes(const struct policy_batch *b, struct http *h)
{
    json_t *values = json_array();
    for (size_t i = 0; i < b->count; i++) {
        json_t *stored = item_get(h, b->updates[i].name);
        if (b->updates[i].name.kind == REGISTRY_POLICY && !json_equal(stored, b->updates[i].value)) {
            if (b->updates[i].value) json_array_append(values, b->updates[i].value);
            if (stored) json_array_append(values, stored);
        }
        json_decref(stored);
    }
    return values;
}

/* If a vhost needs several steps, the policy that wins in the end comes before those that it overrides. Operator
 * policies come last, because the other policies decide what happens to messages beyond their limits. */
static int compare_updates(const void *left, const void *right)
{
    const struct item_update *a = left, *b = right;
    json_int_t x = json_integer_value(json_object_get(a->value, "priority"));
    json_int_t y = json_integer_value(json_object_get(b->value, "priority"));
    int order = slice_compare(a->name.vhost, b->name.vhost);
    if (order) return order;
    if (a->name.kind != b->name.kind) return a->name.kind == REGISTRY_POLICY ? -1 : 1;
    if (x != y) return x > y ? -1 : 1;
    return slice_compare(a->name.name, b->name.name);
}

/* Returns the number of updates, from `first` on, that the next step takes. */
static size_t step_size(const struct policy_batch *b, size_t first)
{
    size_t size = 1;
    while (first + size < b->count &&
           slice_equal(b->updates[first + size].name.vhost, b->updates[first].name.vhost))
        size++;
    return size;
}

static const char *label_of(const struct item_update *u)
{
    return u->name.kind == REGISTRY_POLICY ? "policy" : "operator policy";
}

/* An unchanged policy must not use up a place in a step. */
static void drop_unchanged(struct policy_batch *b, struct http *h, lanes_result *result, void *arg)
{
    size_t kept = 0;
    for (size_t i = 0; i < b->count; i++) {
        struct item_update *u = &b->updates[i];
        json_t *stored = item_get(h, u->name);
        if (json_equal(stored, u->value)) {
            result(arg, label_of(u), u->name.name, NULL);
            json_decref(u->value);
        } else {
            b->updates[kept++] = *u;
        }
        json_decref(stored);
    }
    b->count = kept;
}

void policy_batch_note_refused(struct policy_batch *b, struct slice vhost)
{
    if (!vhost.data) return;
    if (!b->refused_in) b->refused_in = json_object();
    json_object_setn_new_nocheck(b->refused_in, (const char *)vhost.data, vhost.size, json_true());
}

/* Fills in `why` of the changed policies that are invalid. Each is cleared again, so the work stays linear. */
static void find_invalid(struct policy_batch *b, struct request *r)
{
    struct rehearsal *dry_run = NULL;
    for (struct item_update *u = b->updates; u < b->updates + b->count; u++) {
        json_t *stored = item_get(r->http, u->name);
        bool is_changed = u->value && !json_equal(stored, u->value);
        json_decref(stored);
        if (!is_changed || slice_is(json_text(u->value, "apply-to"), "exchanges")) continue;
        if (!dry_run) dry_run = rehearsal_open(r);
        if (!rehearsal_set(dry_run, u->name, json_incref(u->value), &u->why)) policy_batch_note_refused(b, u->name.vhost);
        rehearsal_set(dry_run, u->name, NULL, &(struct refusal){0});
    }
    if (dry_run) rehearsal_close(dry_run);
}

static void refuse_vhost(struct policy_batch *b, struct slice vhost, lanes_result *result, void *arg)
{
    static const struct refusal held_back = {
        .code = REFUSED_PRECONDITION,
        .text = "not imported, because another policy of its vhost is invalid, and queues could lose messages without it"};
    size_t kept = 0;
    for (struct item_update *u = b->updates; u < b->updates + b->count; u++) {
        if (!slice_equal(u->name.vhost, vhost) || !only_discards(u->value)) {
            b->updates[kept++] = *u;
            continue;
        }
        result(arg, label_of(u), u->name.name, u->why.code ? &u->why : &held_back);
        json_decref(u->value);
    }
    b->count = kept;
}

void policy_batch_hold_back(struct policy_batch *b, struct request *r, lanes_result *result, void *arg)
{
    struct http *h = r->http;
    find_invalid(b, r);
    if (b->refused_in) drop_unchanged(b, h, result, arg);
    for (void *at = json_object_iter(b->refused_in); at; at = json_object_iter_next(b->refused_in, at)) {
        struct slice vhost = slice_of(json_object_iter_key(at), json_object_iter_key_len(at));
        if (has_messages_at_risk(b, h, vhost)) refuse_vhost(b, vhost, result, arg);
    }
    for (size_t i = 0; i < b->count; i++) b->updates[i].why = (struct refusal){0};
}

void policy_batch_apply(struct policy_batch *b, struct request *r, struct held_changes *held, lanes_result *result,
                        void *arg)
{
    drop_unchanged(b, r->http, result, arg);
    if (b->count) qsort(b->updates, b->count, sizeof *b->updates, compare_updates);
    for (size_t first = 0, size; first < b->count; first += size) {
        size = step_size(b, first);
        held_changes_commit(held, b->updates + first, size);
    }
    for (size_t i = 0; i < b->count; i++) {
        const struct item_update *u = &b->updates[i];
        result(arg, label_of(u), u->name.name, u->why.code ? &u->why : NULL);
    }
    b->count = 0; /* The commits have taken over the values. */
    policy_batch_close(b);
}

void policy_batch_refuse(struct policy_batch *b, const struct refusal *why, lanes_result *result, void *arg)
{
    for (size_t i = 0; i < b->count; i++) result(arg, label_of(&b->updates[i]), b->updates[i].name.name, why);
    policy_batch_close(b);
}

void policy_batch_close(struct policy_batch *b)
{
    for (size_t i = 0; i < b->count; i++) json_decref(b->updates[i].value);
    mem_free(b->updates);
    json_decref(b->positions);
    json_decref(b->refused_in);
    *b = (struct policy_batch){0};
}
