/* /api/bindings, and the bindings of one exchange or queue. */
#include <ctype.h>

#include "base/field_table.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/reader.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/interruption.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "router/vhost_objects.h"

enum { HASH_SIZE = 6 };

/* What is looked for; data NULL: any. */
struct filter {
    struct slice vhost, source, destination, properties;
    bool has_type, to_exchange;
};

struct walk {
    struct filter filter;
    uint64_t cursor;
    struct buf found; /* of one slice. The shard only copies them, because its heap is slow for many short-lived objects. */
    struct buf *key, *arguments; /* of the first that fits, as it was declared; NULL: not wanted */
    bool more;
};

/* --- the name of a binding between two ends: its routing key, and a short hash of its arguments --- */

static void put_quoted(struct buf *b, struct slice key)
{
    for (size_t i = 0; i < key.size; i++) {
        unsigned char c = key.data[i];
        if (isalnum(c) || c == '.' || c == '-' || c == '_') buf_put_u8(b, c);
        else if (c == ' ') buf_put_u8(b, '+');
        else buf_printf(b, "%%%02X", c);
    }
}

static void put_hash(struct buf *b, struct slice arguments)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    struct buf canonical = {0};
    table_put_canonical(&canonical, arguments);
    uint64_t hash = hash_bytes(canonical.data, canonical.size, 0);
    buf_close(&canonical);
    for (unsigned i = 0; i < HASH_SIZE; i++) buf_put_u8(b, (uint8_t)digits[hash >> (6 * i) & 63]);
}

static void put_properties_key(struct buf *b, const struct binding *binding)
{
    put_quoted(b, binding->routing_key);
    if (binding->arguments.size || !binding->routing_key.size) buf_put_u8(b, '~');
    if (binding->arguments.size) put_hash(b, binding->arguments);
}

/* Rewrites the last segment of a path as the properties_key that it means. Like RabbitMQ, this decodes the routing
 * key once more, so `orders.#` and `orders.%23` name the same binding. A `~` that starts no hash is part of the key. */
static void put_canonical_key(struct buf *b, struct slice given)
{
    bool empty = slice_is(given, "~");
    bool hashed = given.size > HASH_SIZE && given.data[given.size - HASH_SIZE - 1] == '~';
    size_t size = empty ? 0 : hashed ? given.size - HASH_SIZE - 1 : given.size;
    struct buf key = {0};
    for (size_t i = 0; i < size; i++) buf_put_u8(&key, given.data[i] == '+' ? ' ' : given.data[i]);
    buf_put_u8(&key, 0);
    put_quoted(b, http_unescape((char *)key.data, size));
    buf_put(b, given.data + size, given.size - size);
    buf_close(&key);
}

/* --- walks --- */

static json_t *binding_json(const struct binding *b, struct slice properties)
{
    json_t *o = json_object();
    json_put(o, "source", json_slice(b->source));
    json_put(o, "vhost", json_slice(b->vhost));
    json_put(o, "destination", json_slice(b->destination));
    json_put(o, "destination_type", json_string(b->to_exchange ? "exchange" : "queue"));
    json_put(o, "routing_key", json_slice(b->routing_key));
    json_put(o, "arguments", json_table(b->arguments));
    json_put(o, "properties_key", json_slice(properties));
    return o;
}

static bool fits(struct slice wanted, struct slice given)
{
    return !wanted.data || slice_equal(wanted, given);
}

static void consider(struct walk *w, const struct binding *b)
{
    const struct filter *f = &w->filter;
    if (!fits(f->vhost, b->vhost) || !fits(f->source, b->source) || !fits(f->destination, b->destination) ||
        (f->has_type && f->to_exchange != b->to_exchange))
        return;
    const struct slice fields[] = {b->vhost, b->source, b->destination, b->routing_key, b->arguments};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) buf_put_counted(&w->found, fields[i]);
    buf_put_u8(&w->found, b->to_exchange);
}

/* Returns a new array of the bindings that consider() has copied, and that have the wanted properties key. */
static json_t *take_found(struct walk *w)
{
    json_t *array = json_array();
    struct buf properties = {0};
    for (struct reader r = reader_of(buf_slice(&w->found)); reader_left(&r);) {
        struct binding b = {0};
        struct slice *const fields[] = {&b.vhost, &b.source, &b.destination, &b.routing_key, &b.arguments};
        for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) *fields[i] = reader_counted(&r);
        b.to_exchange = reader_u8(&r);
        buf_clear(&properties);
        put_properties_key(&properties, &b);
        if (!fits(w->filter.properties, buf_slice(&properties))) continue;
        if (w->key) {
            buf_put_slice(w->key, b.routing_key);
            buf_put_slice(w->arguments, b.arguments);
            w->key = NULL;
        }
        json_array_append_new(array, binding_json(&b, buf_slice(&properties)));
    }
    buf_close(&properties);
    return array;
}

/* Every queue is bound to the default exchange by its name. `q` may be NULL. */
static void consider_implicit(struct walk *w, const struct queue_record *q)
{
    if (q && !topology_is_reply_queue(q->name))
        consider(w, &(struct binding){.vhost = q->vhost, .source = slice_str(""), .destination = q->name, .routing_key = q->name});
}

static void list_implicit(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct queue_record *q = NULL;
    struct topology *t = broker_topology(shard_broker(s));
    if (w->filter.destination.data) consider_implicit(w, topology_queue(t, w->filter.vhost, w->filter.destination));
    else
        for (unsigned i = 0; i < HTTP_SLICE && (q = vhost_next_queue(t, w->filter.vhost, &w->cursor)); i++) consider_implicit(w, q);
    w->more = q != NULL;
}

static void list_explicit(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct filter *f = &w->filter;
    struct binding b, near = {.vhost = f->vhost, .source = f->source, .destination = f->destination, .to_exchange = f->to_exchange};
    struct topology *t = broker_topology(shard_broker(s));
    unsigned i = 0;
    w->more = true;
    while (i++ < HTTP_SLICE && (w->more = vhost_next_binding(t, &near, &w->cursor, &b))) consider(w, &b);
}

static void walk_over(struct request *r, void (*slice)(struct shard *s, void *arg), struct walk *w, struct sink sink)
{
    w->cursor = 0;
    do {
        buf_clear(&w->found);
        shard_call_any(node_shard(r->http->params.node, 0), slice, w);
        sink.add(sink.self, caller_filter(r, take_found(w)));
    } while (w->more && !http_is_interrupted(r->http));
    buf_close(&w->found);
}

static void collect(struct request *r, const struct filter *filter, struct buf *key, struct buf *arguments,
                    struct sink sink)
{
    struct walk w = {.filter = *filter, .key = key, .arguments = arguments};
    bool implicit = (!filter->source.data || !filter->source.size) && !(filter->has_type && filter->to_exchange);
    if (implicit) walk_over(r, list_implicit, &w, sink);
    if (!filter->source.data || filter->source.size) walk_over(r, list_explicit, &w, sink);
}

static void answer_list(struct request *r, const struct filter *filter, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "");
    collect(r, filter, NULL, NULL, listing_sink(&listing));
    listing_finish(&listing, listing.count, listing.count, a);
}

void api_bindings_list(struct request *r, struct answer *a)
{
    struct filter f = {.vhost = r->captures[0]};
    if (!f.vhost.data || vhost_answer(r, f.vhost, a)) answer_list(r, &f, a);
}

void api_exchange_bindings_source(struct request *r, struct answer *a)
{
    struct filter f = {.vhost = r->captures[0], .source = exchange_name_of(r->captures[1])};
    if (exchange_answer(r, a)) answer_list(r, &f, a);
}

void api_exchange_bindings_destination(struct request *r, struct answer *a)
{
    struct filter f = {.vhost = r->captures[0],
                       .destination = exchange_name_of(r->captures[1]),
                       .has_type = true,
                       .to_exchange = true};
    if (exchange_answer(r, a)) answer_list(r, &f, a);
}

void api_queue_bindings(struct request *r, struct answer *a)
{
    struct filter f = {.vhost = r->captures[0], .destination = r->captures[1], .has_type = true};
    if (queue_answer(r, a)) answer_list(r, &f, a);
}

/* --- between two ends: {vhost} {source} {q or e} {destination} {properties} --- */

struct ends {
    struct slice vhost, source, destination;
    bool to_exchange, exist;
};

static void look(struct shard *s, void *arg)
{
    struct ends *e = arg;
    struct topology *t = broker_topology(shard_broker(s));
    e->exist = topology_exchange(t, e->vhost, e->source) &&
               (e->to_exchange ? topology_exchange(t, e->vhost, e->destination) != NULL
                               : topology_queue(t, e->vhost, e->destination) != NULL);
}

/* False: answered. */
static bool find_ends(struct request *r, struct filter *f, struct answer *a)
{
    const struct slice *c = r->captures;
    bool to_exchange = slice_is(c[2], "e");
    struct ends e = {c[0], exchange_name_of(c[1]), to_exchange ? exchange_name_of(c[3]) : c[3], to_exchange, false};
    *f = (struct filter){e.vhost, e.source, e.destination, c[4], true, to_exchange};
    if (!to_exchange && !slice_is(c[2], "q")) {
        answer_not_found(a);
        return false;
    }
    if (!vhost_answer(r, e.vhost, a)) return false;
    shard_call_any(node_shard(r->http->params.node, 0), look, &e);
    if (!e.exist && r->method != HTTP_POST) answer_not_found(a);
    return e.exist || r->method == HTTP_POST;
}

void api_bindings_between_list(struct request *r, struct answer *a)
{
    struct filter f;
    if (find_ends(r, &f, a)) answer_list(r, &f, a);
}

static struct change change_of(const struct filter *f, enum change_kind kind, struct slice key, struct slice table)
{
    return (struct change){.kind = kind,
                           .binding = {.source = f->source,
                                       .destination = f->destination,
                                       .to_exchange = f->to_exchange,
                                       .routing_key = key,
                                       .arguments = table}};
}

/* Relative to the path, and quoted once more than properties_key is, as RabbitMQ's. */
static char *location_of(const struct filter *f, struct slice properties)
{
    struct buf b = {0};
    put_quoted(&b, f->destination);
    buf_put_u8(&b, '/');
    for (size_t i = 0; i < properties.size; i++) {
        if (properties.data[i] == '%') buf_put(&b, "%25", 3);
        else if (properties.data[i] == '+') buf_put(&b, "%2B", 3);
        else buf_put_u8(&b, properties.data[i]);
    }
    char *text = mem_strndup((const char *)b.data, b.size);
    buf_close(&b);
    return text;
}

void api_binding_post(struct request *r, struct answer *a)
{
    struct filter f;
    struct buf arguments = {0}, properties = {0};
    struct slice key = body_text(r, "routing_key", "");
    if (find_ends(r, &f, a) && name_fits(f.source, a) && name_fits(f.destination, a) && name_fits(key, a) &&
        body_table(r, "arguments", &arguments, a)) {
        struct binding b = {.routing_key = key, .arguments = buf_slice(&arguments)};
        struct change change = change_of(&f, CHANGE_BIND, key, b.arguments);
        if (operation_change_or_answer(r, f.vhost, &change, a)) {
            put_properties_key(&properties, &b);
            a->location = location_of(&f, buf_slice(&properties));
            answer_done(a, true);
        }
    }
    buf_close(&arguments);
    buf_close(&properties);
}

/* Returns the bindings that the path names. `key` and `arguments` are as in collect(). */
static json_t *collect_named(struct request *r, struct filter f, struct buf *key, struct buf *arguments)
{
    struct buf canonical = {0};
    buf_reserve(&canonical, 1); /* An empty name must not become the filter that fits all. */
    put_canonical_key(&canonical, f.properties);
    f.properties = buf_slice(&canonical);
    json_t *found = json_array();
    collect(r, &f, key, arguments, sink_of_array(found));
    buf_close(&canonical);
    return found;
}

void api_binding_get(struct request *r, struct answer *a)
{
    struct filter f;
    if (!find_ends(r, &f, a)) return;
    json_t *found = collect_named(r, f, NULL, NULL);
    if (json_array_size(found)) answer_json(a, json_incref(json_array_get(found, 0)));
    else answer_not_found(a);
    json_decref(found);
}

void api_binding_delete(struct request *r, struct answer *a)
{
    struct filter f;
    struct buf key = {0}, arguments = {0};
    if (!find_ends(r, &f, a)) return;
    json_t *found = collect_named(r, f, &key, &arguments);
    if (!json_array_size(found)) {
        answer_not_found(a);
    } else {
        struct change change = change_of(&f, CHANGE_UNBIND, buf_slice(&key), buf_slice(&arguments));
        if (operation_change_or_answer(r, f.vhost, &change, a)) answer_done(a, false);
    }
    json_decref(found);
    buf_close(&key);
    buf_close(&arguments);
}
