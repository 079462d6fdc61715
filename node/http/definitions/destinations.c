#include "node/http/definitions/destinations.h"

#include "node/formats/json/json_amqp.h"
#include "router/pattern.h"

/* The policy keys, arguments and shovel settings that name a destination. */
static const struct {
    const char *key, *kind;
    const char *routing_key; /* the setting that selects one queue of the default exchange */
} settings[] = {
    {"dead-letter-exchange", "exchange", "dead-letter-routing-key"},
    {"x-dead-letter-exchange", "exchange", "x-dead-letter-routing-key"},
    {"dead-letter-routing-key", "queue", NULL},
    {"x-dead-letter-routing-key", "queue", NULL},
    {"alternate-exchange", "exchange", NULL},
    {"half-dead-letter-exchange", "exchange", NULL},
    {"x-half-dead-letter-exchange", "exchange", NULL},
    {"half-check-queue", "queue", NULL},
    {"x-half-check-queue", "queue", NULL},
    {"dest-exchange", "exchange", NULL},
    {"dest-queue", "queue", NULL},
};

static json_t *key_of(const char *kind, struct slice name)
{
    json_t *text = json_key(name), *key = json_sprintf("%s %s", kind, json_string_value(text));
    json_decref(text);
    return key;
}

static void append_named(json_t *keys, const json_t *table)
{
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
        if (!json_object_get(table, settings[i].key)) continue;
        struct slice name = json_text(table, settings[i].key);
        if (!name.size && settings[i].routing_key && json_object_get(table, settings[i].routing_key)) continue;
        json_array_append_new(keys, key_of(settings[i].kind, name));
    }
}

static void add_route(struct destinations *d, struct slice exchange, const char *kind, struct slice name)
{
    json_t *key = key_of("exchange", exchange), *bound = json_object_get(d->routes, json_string_value(key));
    if (!bound) json_object_set_new(d->routes, json_string_value(key), bound = json_array());
    json_array_append_new(bound, key_of(kind, name));
    json_decref(key);
}

static void read_document(struct destinations *d, const json_t *document, json_t *named)
{
    const json_t *o;
    for (size_t i = 0; (o = json_array_get(json_object_get(document, "policies"), i)); i++)
        append_named(named, json_object_get(o, "definition"));
    for (size_t i = 0; (o = json_array_get(json_object_get(document, "parameters"), i)); i++)
        append_named(named, json_object_get(json_object_get(o, "value"), "definition"));
    for (size_t i = 0; (o = json_array_get(json_object_get(document, "exchanges"), i)); i++)
        append_named(named, json_object_get(o, "arguments"));
    for (size_t i = 0; (o = json_array_get(json_object_get(document, "queues"), i)); i++) {
        append_named(named, json_object_get(o, "arguments"));
        add_route(d, slice_str(""), "queue", json_text(o, "name"));
    }
    for (size_t i = 0; (o = json_array_get(json_object_get(document, "bindings"), i)); i++) {
        const char *kind = slice_is(json_text(o, "destination_type"), "exchange") ? "exchange" : "queue";
        add_route(d, json_text(o, "source"), kind, json_text(o, "destination"));
    }
}

/* Returns the set of `keys` and of all that their bindings lead to. Takes over the array. */
static json_t *reachable_from(const struct destinations *d, json_t *keys)
{
    json_t *reached = json_object();
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *key = json_string_value(json_array_get(keys, i));
        if (json_object_get(reached, key)) continue;
        json_object_set_new(reached, key, json_true());
        if (json_object_get(d->routes, key)) json_array_extend(keys, json_object_get(d->routes, key));
    }
    json_decref(keys);
    return reached;
}

static bool has_none_missing(const struct destinations *d, json_t *set)
{
    for (void *at = json_object_iter(set); at; at = json_object_iter_next(set, at))
        if (json_object_get(d->missing, json_object_iter_key(at))) return false;
    return true;
}

void destinations_init(struct destinations *d, const json_t *file, const json_t *existing)
{
    json_t *named = json_array();
    *d = (struct destinations){.routes = json_object(), .missing = json_object()};
    read_document(d, file, named);
    read_document(d, existing, named);
    d->found = reachable_from(d, named);
}

/* Adds those keys of `exchanges` to `matched` to which the policy can apply. */
static void match_exchanges(const json_t *policy, json_t *exchanges, json_t *matched)
{
    struct slice target = json_text(policy, "apply-to");
    if (!json_object_size(exchanges)) return;
    if (target.size && !slice_is(target, "all") && !slice_is(target, "exchanges")) return;
    struct pattern *pattern = pattern_create(json_text(policy, "pattern"), NULL);
    for (void *at = json_object_iter(exchanges); at && pattern; at = json_object_iter_next(exchanges, at)) {
        const char *key = json_object_iter_key(at);
        struct slice name = slice_str(key + strlen("exchange "));
        if (name.size && pattern_matches(pattern, name)) json_object_set_new(matched, key, json_true());
    }
    pattern_destroy(pattern);
}

void destinations_add_rerouted(struct destinations *d, const json_t *existing, const json_t *changed)
{
    if (!json_array_size(changed)) return;
    json_t *with_alternate = json_object(), *rerouted = json_object(), *keys = json_array();
    const json_t *o;
    for (size_t i = 0; (o = json_array_get(json_object_get(existing, "policies"), i)); i++)
        if (json_object_get(json_object_get(o, "definition"), "alternate-exchange"))
            match_exchanges(o, d->routes, with_alternate);
    for (size_t i = 0; (o = json_array_get(changed, i)); i++) match_exchanges(o, with_alternate, rerouted);
    for (void *at = json_object_iter(rerouted); at; at = json_object_iter_next(rerouted, at))
        json_array_append_new(keys, json_string(json_object_iter_key(at)));
    json_t *reached = reachable_from(d, keys);
    json_object_update(d->found, reached);
    json_decref(reached);
    json_decref(rerouted);
    json_decref(with_alternate);
}

void destinations_close(struct destinations *d)
{
    json_decref(d->routes);
    json_decref(d->found);
    json_decref(d->missing);
}

bool destinations_include(const struct destinations *d, const char *kind, struct slice name)
{
    json_t *key = key_of(kind, name);
    bool found = json_object_get(d->found, json_string_value(key)) != NULL;
    json_decref(key);
    return found;
}

void destinations_note_missing(struct destinations *d, const char *kind, struct slice name)
{
    json_t *key = key_of(kind, name);
    json_object_set_new(d->missing, json_string_value(key), json_true());
    json_decref(key);
}

bool destinations_are_complete(const struct destinations *d)
{
    return has_none_missing(d, d->found);
}

bool destinations_are_complete_for(const struct destinations *d, const json_t *shovel)
{
    if (!json_object_size(d->missing)) return true;
    json_t *named = json_array();
    append_named(named, shovel);
    json_t *reached = reachable_from(d, named);
    bool is_complete = has_none_missing(d, reached);
    json_decref(reached);
    return is_complete;
}

bool destinations_are_named_by(const json_t *definition)
{
    for (size_t i = 0; i < sizeof settings / sizeof *settings; i++)
        if (json_object_get(definition, settings[i].key)) return true;
    return false;
}
