#include "tests/sim/links/definitions.h"

#include "node/formats/message/table.h"

enum { DEDUPLICATION_WINDOW = 100000, CONSUMER_TIMEOUT_MS = 3000, SIZE_LIMIT = 9000 };

/* --- AMQP --- */

void definitions_declare_queue(struct application *a, const struct place *p)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    if (p->kind == PLACE_STREAM) amqp_table_put_string(&arguments, "x-queue-type", slice_str("stream"));
    if (p->max_length) amqp_table_put_integer(&arguments, "x-max-length", p->max_length);
    if ((p->max_length && !p->drops_head) || p->refuses_large)
        amqp_table_put_string(&arguments, "x-overflow", slice_str("reject-publish"));
    if (p->delivery_limit) amqp_table_put_integer(&arguments, "x-delivery-limit", p->delivery_limit);
    if (p->has_timeout) amqp_table_put_integer(&arguments, "x-consumer-timeout", CONSUMER_TIMEOUT_MS);
    if (p->has_single_consumer) amqp_table_put_bool(&arguments, "x-single-active-consumer", true);
    if (p->deduplicates) {
        amqp_table_put_bool(&arguments, "x-message-deduplication", true);
        amqp_table_put_integer(&arguments, "x-cache-size", DEDUPLICATION_WINDOW);
    }
    m.queue_declare =
        (struct amqp_queue_declare){.queue = slice_str(p->name), .durable = true, .arguments = buf_slice(&arguments)};
    application_send(a, &m, 0);
    buf_close(&arguments);
}

static void declare_exchange(struct application *a, const struct place *p)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    const char *type = p->kind == PLACE_FANOUT ? "fanout" : p->kind == PLACE_DIRECT ? "direct" : "topic";
    m.exchange_declare =
        (struct amqp_exchange_declare){.exchange = slice_str(p->name), .type = slice_str(type), .durable = true};
    application_send(a, &m, 0);
}

void definitions_declare(struct application *a)
{
    const struct scenario *s = &a->site->run->scenario;
    for (const struct place *p = s->places; p < s->places + s->place_count; p++) {
        if (p->site != a->site->id) continue;
        if (place_is_exchange(p)) declare_exchange(a, p);
        else definitions_declare_queue(a, p);
    }
    for (const struct edge *r = s->edges; r < s->edges + s->edge_count; r++) {
        struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
        if (r->kind != EDGE_BINDING || s->places[r->from].site != a->site->id) continue;
        m.queue_bind.exchange = slice_str(s->places[r->from].name);
        m.queue_bind.queue = slice_str(s->places[r->to].name);
        m.queue_bind.routing_key = slice_str(r->key == NONE ? "" : key_name(r->key));
        application_send(a, &m, 0);
    }
}

/* --- parameters and policies --- */

static void set_text(json_t *object, const char *key, const char *text)
{
    json_object_set_new(object, key, json_string(text));
}

static void set_number(json_t *object, const char *key, unsigned number)
{
    if (number) json_object_set_new(object, key, json_integer(number));
}

static void set_flag(json_t *object, const char *key, bool is_set)
{
    if (is_set) json_object_set_new(object, key, json_true());
}

json_t *definitions_uris(const struct scenario *s, unsigned site, unsigned heartbeat_s)
{
    json_t *uris = json_array();
    for (unsigned node = 1; node <= s->clusters[site].nodes; node++) {
        struct buf uri = {0};
        application_put_uri(&uri, (struct address){(uint8_t)site, (uint8_t)node}, heartbeat_s);
        json_array_append_new(uris, json_stringn((const char *)uri.data, uri.size));
        buf_close(&uri);
    }
    return uris;
}

/* The link's own cluster is reached without a socket, and another one by a list of all its nodes. */
static json_t *uris_of(const struct scenario *s, const struct edge *r, unsigned site)
{
    return site == r->site ? json_string("amqp:///" VHOST) : definitions_uris(s, site, r->heartbeat_s);
}

static json_t *common_keys(const struct edge *r, struct link_changes changes)
{
    json_t *value = json_object();
    if (r->ack_mode != ACK_ON_CONFIRM) set_text(value, "ack-mode", r->ack_mode == ACK_NEVER ? "no-ack" : "on-publish");
    set_number(value, "reconnect-delay", r->reconnect_s);
    set_number(value, r->kind == EDGE_SHOVEL ? "src-prefetch-count" : "prefetch-count",
               r->prefetch + 10 * changes.edits);
    return value;
}

static json_t *address_of(const struct place *p, int key)
{
    return place_is_exchange(p) ? json_sprintf("/exchanges/%s/%s", p->name, key_name(key))
                                : json_sprintf("/queues/%s", p->name);
}

/* Gives a list of URIs other addresses of the same nodes. */
static void use_alias(json_t *uris, unsigned alias)
{
    static const char network[] = "@127.0.";
    for (size_t i = 0; i < json_array_size(uris); i++) {
        const char *uri = json_string_value(json_array_get(uris, i)), *at = strstr(uri, network);
        json_array_set_new(uris, i, json_sprintf("%.*s@127.%u.%s", (int)(at - uri), uri, alias, at + strlen(network)));
    }
}

static void divert_shovel(json_t *value, const struct scenario *s, const struct edge *r)
{
    const struct place *from = &s->places[r->from];
    if (place_is_exchange(from)) {
        json_object_set_new(value, "src-uri", definitions_uris(s, from->site, r->heartbeat_s));
        use_alias(json_object_get(value, "src-uri"), 1);
    } else if (r->from_amqp10) {
        set_text(value, "src-address", "/queues/typo");
    } else {
        set_text(value, "src-queue", "typo");
    }
}

static json_t *shovel_value(const struct scenario *s, const struct edge *r, struct link_changes changes)
{
    const struct place *from = &s->places[r->from], *to = &s->places[r->to];
    json_t *value = common_keys(r, changes);
    json_object_set_new(value, "src-uri", uris_of(s, r, from->site));
    json_object_set_new(value, "dest-uri", uris_of(s, r, to->site));
    set_text(value, "src-protocol", r->from_amqp10 ? "amqp10" : "amqp091");
    set_text(value, "dest-protocol", r->to_amqp10 ? "amqp10" : "amqp091");
    if (r->from_amqp10) json_object_set_new(value, "src-address", address_of(from, r->key));
    else set_text(value, place_is_exchange(from) ? "src-exchange" : "src-queue", from->name);
    if (r->to_amqp10) json_object_set_new(value, "dest-address", address_of(to, r->new_key));
    else set_text(value, place_is_exchange(to) ? "dest-exchange" : "dest-queue", to->name);
    if (r->key != NONE) set_text(value, "src-exchange-key", key_name(r->key));
    if (r->new_key != NONE && !r->to_amqp10) set_text(value, "dest-exchange-key", key_name(r->new_key));
    if (changes.is_misrouted) set_text(value, "dest-exchange-key", "typo");
    if (changes.is_diverted) divert_shovel(value, s, r);
    if (from->kind == PLACE_STREAM && !changes.starts_next)
        json_object_set_new(value, "src-consumer-args", json_pack("{s:s}", "x-stream-offset", "first"));
    set_number(value, "rate-limit", r->rate);
    set_number(value, "src-delete-after", r->delete_after);
    set_flag(value, "dest-add-forward-headers", r->adds_headers);
    set_flag(value, "dest-add-timestamp-header", r->adds_headers);
    set_flag(value, "dest-add-deduplication", r->adds_keys);
    set_flag(value, "dest-preserve", r->preserves);
    set_flag(value, "dest-await-consumer", r->awaits_consumer);
    set_flag(value, "paused", changes.is_paused);
    return value;
}

static void define(struct definition *d, const char *component, const char *name, json_t *value)
{
    char *text = json_dumps(value, 0);
    *d = (struct definition){.component = component};
    snprintf(d->name, sizeof d->name, "%s", name);
    CHECK(registry_canonical(slice_str(text), &d->value, NULL));
    free(text);
    json_decref(value);
}

static bool share_set(const struct edge *a, const struct edge *b)
{
    return a->is_in_set && b->is_in_set && a->to == b->to;
}

/* The first entry of an upstream set defines it. */
static unsigned defining_edge(const struct scenario *s, unsigned edge)
{
    unsigned first = 0;
    while (first < edge && !share_set(&s->edges[first], &s->edges[edge])) first++;
    return first;
}

void definitions_link_name(const struct scenario *s, unsigned edge, char name[static DEFINITION_NAME_SIZE])
{
    snprintf(name, DEFINITION_NAME_SIZE, "link%u", defining_edge(s, edge));
}

void definitions_upstream_name(const struct scenario *s, unsigned edge, unsigned replacements,
                               char name[static DEFINITION_NAME_SIZE])
{
    if (replacements) snprintf(name, DEFINITION_NAME_SIZE, "link%u-%u", edge, replacements);
    else definitions_link_name(s, edge, name);
}

static json_t *set_value(const struct scenario *s, const struct edge *first, const char *upstream)
{
    json_t *set = json_array();
    for (const struct edge *r = first; r < s->edges + s->edge_count; r++)
        if (share_set(first, r))
            json_array_append_new(set,
                                  json_pack("{s:s, s:s}", "upstream", upstream, "exchange", s->places[r->from].name));
    return set;
}

static json_t *policy_value(const struct place *p, const char *key, const char *name)
{
    char pattern[PLACE_NAME_SIZE + 2];
    snprintf(pattern, sizeof pattern, "^%s$", p->name);
    return json_pack("{s:s, s:s, s:i, s:{s:s}}", "pattern", pattern, "apply-to",
                     place_is_exchange(p) ? "exchanges" : "queues", "priority", 0, "definition", key, name);
}

unsigned definitions_of_link(const struct scenario *s, unsigned edge, struct link_changes changes,
                             struct definition out[static DEFINITIONS_PER_LINK])
{
    const struct edge *r = &s->edges[edge];
    char name[DEFINITION_NAME_SIZE];
    unsigned count = 0;
    definitions_link_name(s, edge, name);
    if (r->kind == EDGE_SHOVEL) define(&out[count++], "shovel", name, shovel_value(s, r, changes));
    if (r->kind != EDGE_FEDERATION || defining_edge(s, edge) != edge) return count;

    json_t *upstream = common_keys(r, changes);
    json_object_set_new(upstream, "uri", uris_of(s, r, s->places[r->from].site));
    use_alias(json_object_get(upstream, "uri"), changes.replacements);
    char upstream_name[DEFINITION_NAME_SIZE];
    definitions_upstream_name(s, edge, changes.replacements, upstream_name);
    define(&out[count++], "federation-upstream", upstream_name, upstream);
    if (changes.replacements && !changes.is_replacing) {
        out[count] = (struct definition){.component = "federation-upstream"};
        definitions_upstream_name(s, edge, changes.replacements - 1, out[count++].name);
    }
    if (r->is_in_set) define(&out[count++], "federation-upstream-set", name, set_value(s, r, name));
    const char *key = r->is_in_set ? "federation-upstream-set" : "federation-upstream";
    if (changes.is_replacing && changes.overlaps) {
        key = "federation-upstream-pattern";
        snprintf(upstream_name, sizeof upstream_name, "^link%u(-|$)", edge);
    }
    json_t *policy = policy_value(&s->places[r->to], key, upstream_name);
    bool is_mistyped = changes.is_diverted && changes.mistake != POLICY_OUTRANKED;
    if (is_mistyped && changes.mistake == POLICY_WRONG_PATTERN) set_text(policy, "pattern", "^typo$");
    else if (is_mistyped) set_text(json_object_get(policy, "definition"), key, "typo");
    define(&out[count++], NULL, name, policy);
    if (!changes.was_diverted) return count;

    json_t *rival = policy_value(&s->places[r->to], "alternate-exchange", "none");
    json_object_set_new(rival, "priority", json_integer(changes.is_diverted && !is_mistyped ? 1 : -1));
    snprintf(name, sizeof name, "rival%u", edge);
    define(&out[count++], NULL, name, rival);
    return count;
}

void definitions_of_size_limit(const struct scenario *s, unsigned site, struct definition *out)
{
    struct buf pattern = {0};
    buf_printf(&pattern, "^(none");
    for (const struct place *p = s->places; p < s->places + s->place_count; p++)
        if (p->site == site && p->refuses_large) buf_printf(&pattern, "|%s", p->name);
    buf_printf(&pattern, ")$");
    define(out, NULL, "size-limit",
           json_pack("{s:s%, s:s, s:i, s:{s:i}}", "pattern", (const char *)pattern.data, pattern.size, "apply-to",
                     "queues", "priority", 0, "definition", "max-length-bytes", SIZE_LIMIT));
    buf_close(&pattern);
}
