/* Which queues get a message: one walk over exchanges, each visited once. */
#include "router/route.h"

#include <stdlib.h>

#include "base/split.h"
#include "base/table_index.h"
#include "router/federation.h"
#include "router/route_limit.h"
#include "router/route_unbound.h"
#include "router/selector_indexed.h"
#include "router/topology_internal.h"

struct walk {
    struct topology *topology;
    struct route *route;
    const struct route_query *query;
    size_t found;  /* destinations of the exchange at hand: none means its alternate */
    bool windowed; /* a window lies before it */
    struct table_index headers;
    int64_t *steps_left;
    struct route_progress *progress; /* It may be NULL. */
};

struct selector_test {
    struct selector *selector; /* This reference keeps another selector from getting the same address. */
    struct sql_progress progress;
};

void route_progress_close(struct route_progress *progress)
{
    struct selector_test *test;
    for (size_t at = 0; (test = map_u64_next(&progress->tests, &at, NULL));) {
        selector_destroy(test->selector);
        mem_free(test);
    }
    map_u64_close(&progress->tests);
    *progress = (struct route_progress){0};
}

void route_close(struct route *r)
{
    mem_free(r->targets);
    mem_free(r->stores);
    *r = (struct route){0};
}

void route_add(struct route *r, uint32_t group, uint64_t queue)
{
    size_t at = r->count;
    while (at > 0 && (r->targets[at - 1].group > group ||
                      (r->targets[at - 1].group == group && r->targets[at - 1].queue > queue)))
        at--;
    if (at > 0 && r->targets[at - 1].group == group && r->targets[at - 1].queue == queue) return;
    if (r->count == r->capacity) {
        r->capacity = r->capacity ? r->capacity * 2 : 4;
        r->targets = mem_realloc(r->targets, r->capacity * sizeof *r->targets);
    }
    memmove(&r->targets[at + 1], &r->targets[at], (r->count - at) * sizeof *r->targets);
    r->targets[at] = (struct route_target){.group = group, .queue = queue};
    r->count++;
}

void route_add_queue(struct route *r, const struct queue_record *q)
{
    route_add(r, q->group, q->id);
    for (size_t i = 0; i < r->count; i++)
        if (r->targets[i].queue == q->id) r->targets[i].is_log = q->is_log;
}

static void append(struct route *r, const struct queue_record *q, bool windowed)
{
    if (r->count == r->capacity) {
        r->capacity = r->capacity ? r->capacity * 2 : 4;
        r->targets = mem_realloc(r->targets, r->capacity * sizeof *r->targets);
    }
    r->targets[r->count++] = (struct route_target){.group = q->group, .windowed = windowed, .queue = q->id, .is_log = q->is_log};
}

static int by_group_and_id(const void *a, const void *b)
{
    const struct route_target *x = a, *y = b;
    if (x->group != y->group) return x->group < y->group ? -1 : 1;
    return x->queue < y->queue ? -1 : x->queue > y->queue;
}

static void sort_and_unite(struct route *r)
{
    if (r->count < 2) return;
    qsort(r->targets, r->count, sizeof *r->targets, by_group_and_id);
    size_t to = 1;
    for (size_t i = 1; i < r->count; i++) {
        if (by_group_and_id(&r->targets[i], &r->targets[to - 1])) r->targets[to++] = r->targets[i];
        else r->targets[to - 1].windowed &= r->targets[i].windowed;
    }
    r->count = to;
}

static void add_store(struct route *r, struct route_store store)
{
    for (size_t i = 0; i < r->store_count; i++)
        if (r->stores[i].kind == store.kind && slice_equal(r->stores[i].exchange, store.exchange)) return;
    r->stores = mem_grow(r->stores, &r->store_capacity, r->store_count + 1, sizeof *r->stores);
    r->stores[r->store_count++] = store;
}

/* --- the walk --- */

static void visit_later(struct walk *w, struct exchange_record *x)
{
    struct topology *t = w->topology;
    if (x->visited == t->walk) return;
    x->visited = t->walk;
    x->windowed = w->windowed;
    t->pending = mem_grow(t->pending, &t->pending_capacity, t->pending_count + 1, sizeof *t->pending);
    t->pending[t->pending_count++] = x;
}

static struct sql_progress *progress_of(struct route_progress *all, struct selector *selector)
{
    struct selector_test *test = map_u64_get(&all->tests, (uintptr_t)selector);
    if (!test) {
        test = mem_zalloc(sizeof *test);
        test->selector = selector_ref(selector);
        map_u64_set(&all->tests, (uintptr_t)selector, test);
    }
    return &test->progress;
}

static bool is_selected(struct walk *w, struct selector *selector)
{
    struct selector_message message;
    w->route->depends_on_headers = w->route->depends_on_properties = true;
    if (*w->steps_left < 0) return true;
    struct sql_progress *progress = w->progress ? progress_of(w->progress, selector) : NULL;
    if (progress && progress->is_done) return progress->is_true;
    selector_message_init(&message, w->query->properties, w->query->envelope);
    struct table_index *headers = w->query->headers.size ? &w->headers : NULL;
    if (!progress) return selector_matches_indexed(selector, &message, headers, w->steps_left) || *w->steps_left < 0;
    selector_continue(selector, &message, headers, progress, w->steps_left);
    if (!progress->is_done && !*w->steps_left) *w->steps_left = -1;
    return progress->is_true;
}

static void take(struct walk *w, struct binding_record *b)
{
    if (b->selector && !is_selected(w, b->selector)) return;
    w->found++;
    if (b->to_queue) append(w->route, &b->to_queue->base, w->windowed);
    else visit_later(w, b->to_exchange);
}

/* Thousands of CC keys can match the same bindings, which are taken only once. */
static void take_chain(void *arg, struct binding_record *first)
{
    struct walk *w = arg;
    if (!first || first->visited == w->topology->walk) return;
    first->visited = w->topology->walk;
    for (struct binding_record *b = first; b; b = b->same_key) take(w, b);
}

static void by_key(struct walk *w, struct exchange_record *x, struct slice key)
{
    if (!x->base.name.size) {
        struct queue_entry *q = map_str_get(&x->vhost->queues, key);
        if (!q) return;
        w->found++;
        append(w->route, &q->base, w->windowed);
    } else if (x->kind == EXCHANGE_DIRECT) {
        take_chain(w, map_str_get(&x->by_key, key));
    } else {
        topic_match(x->topics, key, take_chain, w);
    }
}

/* MQTT's `+` matches a level with dots. For all other queues, `*` stays one word. A federation link's binding may stand
 * for an MQTT subscription, which only the downstream knows. */
static void take_for_mqtt(void *arg, struct binding_record *b)
{
    for (; b; b = b->same_key) {
        if (!b->to_queue && b->to_exchange->kind == EXCHANGE_FEDERATION_UPSTREAM) take(arg, b);
        if (!b->to_queue) continue;
        struct slice name = b->to_queue->base.name;
        if (split_prefix(&name, TOPOLOGY_MQTT_QUEUE_PREFIX) || split_prefix(&name, TOPOLOGY_MQTT_SHARE_PREFIX))
            take(arg, b);
    }
}

static void by_keys(struct walk *w, struct exchange_record *x)
{
    by_key(w, x, w->query->routing_key);
    if (w->query->mqtt_topic.size && x->kind == EXCHANGE_TOPIC)
        topic_match_levels(x->topics, w->query->routing_key, w->query->mqtt_topic, take_for_mqtt, w);
    for (size_t i = 0; i < ROUTE_FURTHER; i++) {
        struct reader r = reader_of(w->query->further[i]);
        struct table_value key;
        while (table_item(&r, &key))
            if (key.type == 'S') by_key(w, x, key.bytes); /* RabbitMQ passes over the others, too */
    }
}

/* An exchange that can vanish without a delete, by a restart or with its last binding, leaves its delayed messages and
 * its deduplication window to the next exchange of its name. */
static bool is_lasting(const struct exchange_record *x)
{
    return x->base.durable && !x->base.auto_delete;
}

static struct route_store store_of(struct topology *t, const struct exchange_record *x, uint8_t kind)
{
    uint64_t owner = is_lasting(x) || kind != ROUTE_STORE_DELAY ? x->id : topology_vhost_id(t, x->vhost->name);
    return (struct route_store){.group = topology_home_group(t, x->vhost->name, x->base.name),
                                .kind = kind,
                                .length = x->traits.history_length,
                                .exchange = x->base.name,
                                .owner = owner,
                                .exchange_id = owner == x->id ? 0 : x->id};
}

struct route_store route_delay_store(struct topology *t, struct slice vhost, struct slice exchange)
{
    const struct exchange_record *x = map_str_get(&vhost_find(t, vhost)->exchanges, exchange);
    CHECK(x);
    return store_of(t, x, ROUTE_STORE_DELAY);
}

static void keep(struct walk *w, struct exchange_record *x, uint8_t kind)
{
    add_store(w->route, store_of(w->topology, x, kind));
}

/* What the types of exchanges do that keep messages or remember them. False: it goes no further for now. */
static bool pass(struct walk *w, struct exchange_record *x)
{
    const struct exchange_traits *traits = &x->traits;
    w->windowed = x->windowed || traits->deduplicates;
    if (traits->deduplicates && !w->route->window.exchange.data) {
        struct slice name = x->id && is_lasting(x) ? slice_of(x->window_name, sizeof x->window_name) : x->base.name;
        w->route->window = (struct route_window){name, traits->window_size, traits->window_ttl_ms};
    }
    w->route->depends_on_headers |= traits->delays || traits->history_length;
    if (traits->delays && w->query->delayed) {
        keep(w, x, ROUTE_STORE_DELAY);
        w->route->held_back = true;
        return false;
    }
    if (traits->history_length && !w->query->no_store) keep(w, x, ROUTE_STORE_HISTORY);
    return true;
}

static void visit(struct walk *w, struct exchange_record *x)
{
    w->found = 0;
    if (!pass(w, x)) return;
    if (!x->base.name.size || x->kind == EXCHANGE_DIRECT || x->kind == EXCHANGE_TOPIC) {
        by_keys(w, x);
    } else if (x->choices) {
        struct binding_record *b = choice_make(x->choices, x->kind, w->query, w->route);
        if (b) take(w, b);
    } else {
        if (x->kind != EXCHANGE_FANOUT) w->route->depends_on_headers = true;
        if (x->kind == EXCHANGE_FEDERATION_UPSTREAM && !federation_forwards(x->base.arguments, w->query->headers))
            return;
        LIST_FOR(&x->from, link)
        {
            struct binding_record *b = LIST_ITEM(link, struct binding_record, source_link);
            if (x->kind != EXCHANGE_HEADERS || headers_match(b->arguments, &w->headers)) take(w, b);
        }
    }
    if (w->found) return;
    struct slice name = policy_alternate_of(w->topology, x);
    if (!name.size) return; /* the default exchange leads nowhere as an alternate: so in RabbitMQ */
    struct exchange_record *alternate = map_str_get(&x->vhost->exchanges, name);
    if (alternate) visit_later(w, alternate);
}

bool route_continue(struct topology *t, const struct route_query *query, struct route *route,
                    struct route_progress *progress, int64_t *steps_left)
{
    route->count = route->store_count = 0;
    route->window = (struct route_window){0};
    route->held_back = false;
    route->depends_on_headers = route->depends_on_properties = route->depends_on_chance = false;
    struct vhost *v = vhost_find(t, query->vhost);
    struct exchange_record *x = v ? map_str_get(&v->exchanges, query->exchange) : NULL;
    if (!x) return false;
    t->walk++;
    struct walk w = {.topology = t, .route = route, .query = query, .steps_left = steps_left, .progress = progress};
    table_index_open(&w.headers, query->headers);
    x->visited = t->walk;
    x->windowed = false;
    visit(&w, x);
    while (t->pending_count) visit(&w, t->pending[--t->pending_count]);
    table_index_close(&w.headers);
    sort_and_unite(route);
    return true;
}

bool route_message(struct topology *t, struct slice vhost, struct slice exchange, struct slice routing_key,
                   struct slice headers, struct route *route)
{
    struct route_query query = {.vhost = vhost, .exchange = exchange, .routing_key = routing_key, .headers = headers};
    return route_find(t, &query, route);
}

bool route_find_within(struct topology *t, const struct route_query *query, struct route *route, int64_t *steps_left)
{
    return route_continue(t, query, route, NULL, steps_left);
}

bool route_find(struct topology *t, const struct route_query *query, struct route *route)
{
    int64_t steps_left = ROUTE_SELECTOR_STEPS_MAX;
    if (route_find_within(t, query, route, &steps_left) && steps_left >= 0) return true;
    route->count = route->store_count = 0;
    return false;
}

bool route_exchange_is_unbound(const struct topology *t, struct slice vhost, struct slice exchange)
{
    const struct vhost *v = vhost_find(t, vhost);
    const struct exchange_record *x = v ? map_str_get(&v->exchanges, exchange) : NULL;
    return !x || (!is_lasting(x) && list_empty(&x->from));
}
