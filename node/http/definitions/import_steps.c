#include "node/http/definitions/import_steps.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/definitions/definitions.h"
#include "node/http/definitions/destinations.h"
#include "node/http/definitions/rehearsal.h"
#include "node/http/state/shards.h"
#include "router/json.h"
#include "router/policy.h"

static struct slice vhost_of(const struct import_subject *s, const json_t *o)
{
    return s->vhost.data ? s->vhost : json_text(o, "vhost");
}

static const json_t *entry_at(const json_t *document, const char *section, size_t index)
{
    return json_array_get(json_object_get(document, section), index);
}

static void set_add(json_t *set, struct slice name)
{
    json_t *key = json_key(name);
    json_object_set_new(set, json_string_value(key), json_true());
    json_decref(key);
}

static bool set_has(const json_t *set, struct slice name)
{
    json_t *key = json_key(name);
    bool found = json_object_get(set, json_string_value(key)) != NULL;
    json_decref(key);
    return found;
}

/* --- Lifted limits --- */

enum { LIMIT_COUNT = 6 };

/* The settings of a queue that decide which messages it loses. */
struct limits {
    uint64_t values[LIMIT_COUNT]; /* UINT64_MAX: no limit */
    uint8_t overflow;
    bool dead_letters;
};

/* A queue that the import would refuse has no limits. */
static struct limits limits_of(struct rehearsal *r, struct slice vhost, const json_t *queue)
{
    struct queue_settings q;
    struct limits none = {0};
    memset(none.values, UINT8_MAX, sizeof none.values);
    const struct queue_record *record = topology_queue(rehearsal_after(r), vhost, json_text(queue, "name"));
    if (!record || !policy_queue_arguments(rehearsal_after(r), record, &q)) return none;
    return (struct limits){{(uint64_t)q.max_length, (uint64_t)q.max_length_bytes, (uint64_t)q.message_ttl_ms,
                            (uint64_t)q.expires_ms, (uint64_t)q.delivery_limit,
                            q.is_log ? (uint64_t)q.log_age_ms : UINT64_MAX},
                           q.overflow,
                           q.has_dead_letter_exchange};
}

static bool is_lifted(const struct limits *before, const struct limits *after)
{
    bool saves_excess = before->overflow != after->overflow || (after->dead_letters && !before->dead_letters);
    for (size_t i = 0; i < LIMIT_COUNT; i++)
        if (before->values[i] != UINT64_MAX && (saves_excess || after->values[i] > before->values[i])) return true;
    return false;
}

static void declare_in_rehearsal(struct rehearsal *r, struct slice vhost, const json_t *queue)
{
    struct buf arguments = {0};
    struct slice name = json_text(queue, "name");
    if (name.size > TOPOLOGY_NAME_MAX || vhost.size > TOPOLOGY_NAME_MAX || topology_queue(rehearsal_after(r), vhost, name)) return;
    if (table_of_json(&arguments, json_object_get(queue, "arguments"))) {
        struct change change = {.kind = CHANGE_DECLARE_QUEUE,
                                .queue = {.name = name, .durable = true, .arguments = buf_slice(&arguments)}};
        rehearsal_change(r, vhost, &change, &(struct refusal){0});
    }
    buf_close(&arguments);
}

/* Checks that the `queues` may get messages before the new policies apply. */
static bool plan_binding_first(struct import_steps *steps, const struct import_subject *s, const json_t *queues,
                               struct buf *reason)
{
    struct rehearsal *r = rehearsal_open(s->request);
    struct limits *before = mem_alloc((json_array_size(queues) + 1) * sizeof *before);
    const json_t *o, *lifted = NULL;
    *steps = (struct import_steps){.binds_first = true, .relays = json_object()};
    for (size_t i = 0; (o = json_array_get(queues, i)); i++) declare_in_rehearsal(r, vhost_of(s, o), o);
    for (size_t i = 0; (o = json_array_get(queues, i)); i++) before[i] = limits_of(r, vhost_of(s, o), o);
    for (size_t i = 0; i < s->policies->count; i++) {
        const struct item_update *u = &s->policies->updates[i];
        rehearsal_set(r, u->name, json_incref(u->value), &(struct refusal){0});
    }
    for (size_t i = 0; !lifted && (o = json_array_get(queues, i)); i++) {
        struct limits after = limits_of(r, vhost_of(s, o), o);
        if (is_lifted(&before[i], &after)) lifted = o;
        if (before[i].dead_letters) set_add(steps->relays, json_text(o, "name"));
    }
    if (lifted)
        buf_printf(reason,
                   "the import could lose messages: it changes the limits of queue '%.*s' in vhost '%.*s', and has too many new "
                   "dead-letter or alternate bindings for one step (%d), so their messages could meet the old limits. Set the new "
                   "policy of that queue first, and repeat the import",
                   SLICE_ARG(json_text(lifted, "name")), SLICE_ARG(vhost_of(s, lifted)), IMPORT_STEP_MAX);
    mem_free(before);
    rehearsal_close(r);
    return !lifted;
}

/* --- The size of the step --- */

/* Returns a text in `b` that is equal for two entries of the same queue or binding. */
static struct slice identity_of(const struct import_subject *s, const json_t *o, bool is_binding, struct buf *b)
{
    static const char *const members[] = {"name", "source", "destination", "destination_type", "routing_key"};
    buf_clear(b);
    buf_put_counted(b, vhost_of(s, o));
    for (size_t i = 0; i < sizeof members / sizeof *members; i++) buf_put_counted(b, json_text(o, members[i]));
    const json_t *arguments = json_object_get(o, "arguments");
    if (is_binding && json_object_size(arguments)) json_dump_callback(arguments, json_append_to_buf, b, JSON_SORT_KEYS);
    return buf_slice(b);
}

/* Returns the number of the file's new bindings or queues that belong to `d`, and adds their vhosts to the set. */
static size_t count_new(const struct import_subject *s, const json_t *existing, const struct destinations *d,
                        bool of_bindings, json_t *vhosts)
{
    const char *section = of_bindings ? "bindings" : "queues";
    json_t *known = json_object();
    struct buf b = {0};
    const json_t *o;
    size_t count = 0;
    for (size_t i = 0; (o = entry_at(existing, section, i)); i++) set_add(known, identity_of(s, o, of_bindings, &b));
    for (size_t i = 0; (o = entry_at(s->file, section, i)); i++) {
        bool belongs = of_bindings ? destinations_include(d, "exchange", json_text(o, "source"))
                                   : destinations_include(d, "queue", json_text(o, "name"));
        if (!belongs || set_has(known, identity_of(s, o, of_bindings, &b))) continue;
        set_add(vhosts, vhost_of(s, o));
        count++;
    }
    buf_close(&b);
    json_decref(known);
    return count;
}

static void list_destinations(const struct import_subject *s, const json_t *document, const struct destinations *d,
                              const json_t *vhosts, json_t *queues)
{
    const json_t *o;
    for (size_t i = 0; (o = entry_at(document, "queues", i)); i++)
        if (set_has(vhosts, vhost_of(s, o)) && destinations_include(d, "queue", json_text(o, "name")))
            json_array_append(queues, (json_t *)o);
}

static bool plan_large_file(struct import_steps *steps, const struct import_subject *s, struct buf *reason)
{
    json_t *existing = s->vhost.data ? definitions_of_vhost(s->request->http, s->vhost) : definitions_of_all(s->request->http);
    json_t *changed = policy_batch_list_changes(s->policies, s->request->http), *vhosts = json_object(), *queues = json_array();
    struct destinations d;
    destinations_init(&d, s->file, existing);
    destinations_add_rerouted(&d, existing, changed);
    size_t count = count_new(s, existing, &d, true, vhosts) + count_new(s, existing, &d, false, vhosts);
    list_destinations(s, existing, &d, vhosts, queues);
    list_destinations(s, s->file, &d, vhosts, queues);
    destinations_close(&d);
    json_decref(existing);
    json_decref(changed);
    json_decref(vhosts);
    bool is_safe = count <= IMPORT_STEP_MAX || plan_binding_first(steps, s, queues, reason);
    json_decref(queues);
    return is_safe;
}

/* --- The decision --- */

bool import_steps_plan(struct import_steps *steps, const struct import_subject *s, struct buf *reason)
{
    size_t objects =
        json_array_size(json_object_get(s->file, "queues")) + json_array_size(json_object_get(s->file, "bindings"));
    *steps = (struct import_steps){0};
    if (objects <= IMPORT_STEP_MAX || !s->policies->count) return true;
    return !policy_batch_needs_bindings(s->policies, s->request->http) || plan_large_file(steps, s, reason);
}

bool import_steps_binds_late(const struct import_steps *steps, const json_t *binding)
{
    return steps->binds_first && (slice_is(json_text(binding, "destination_type"), "exchange") ||
                                  set_has(steps->relays, json_text(binding, "destination")));
}

void import_steps_close(struct import_steps *steps)
{
    json_decref(steps->relays);
}
