/* /api/exchanges */
#include "base/split.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/interruption.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/http/stats/exchange_stats.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/stats.h"
#include "router/creator.h"
#include "router/policy.h"
#include "router/vhost_objects.h"

struct walk {
    const struct listing *listing;
    struct slice vhost; /* data NULL: all */
    uint64_t cursor;
    json_t *array;
    json_t *counts; /* The number of exchanges in each vhost, whatever their names. */
    bool more;
};

struct lookup {
    struct slice vhost, name;
    json_t *found; /* NULL: there is none */
};

struct slice exchange_name_of(struct slice segment)
{
    return slice_is(segment, "amq.default") ? slice_str("") : segment;
}

json_t *exchange_declared(const struct exchange *x)
{
    json_t *o = json_object();
    json_put(o, "name", json_slice(x->name));
    json_put(o, "vhost", json_slice(x->vhost));
    json_put(o, "type", json_slice(x->type));
    json_put(o, "durable", json_boolean(x->durable));
    json_put(o, "auto_delete", json_boolean(x->auto_delete));
    json_put(o, "internal", json_boolean(x->internal));
    json_put(o, "arguments", json_table_for_export(x->arguments));
    return o;
}

/* RabbitMQ attributes the predeclared exchanges to an internal user. */
static json_t *creator_json(const struct exchange *x)
{
    struct slice creator = creator_of_exchange(x), name = x->name;
    bool is_predeclared = !creator.size && (!name.size || split_prefix(&name, "amq."));
    return is_predeclared ? json_string("rmq-internal") : json_slice(creator);
}

static json_t *exchange_json(const struct topology *t, const struct exchange *x)
{
    struct policy_match match;
    json_t *o = exchange_declared(x);
    json_put(o, "arguments", json_table(x->arguments));
    json_put(o, "user_who_performed_action", creator_json(x));
    policy_of_exchange(t, x, &match);
    if (match.policy) json_put(o, "policy", json_slice(match.policy->name));
    if (match.is_combined) json_put(o, "combined_policies", policy_combined_names(&match));
    return o;
}

static void list_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct topology *t = broker_topology(shard_broker(s));
    const struct exchange *x = NULL;
    for (unsigned i = 0; i < HTTP_SLICE && (x = vhost_next_exchange(t, w->vhost, &w->cursor)); i++) {
        json_t *count = json_object_getn(w->counts, (const char *)x->vhost.data, x->vhost.size);
        if (count) json_integer_set(count, json_integer_value(count) + 1);
        else json_object_setn_new_nocheck(w->counts, (const char *)x->vhost.data, x->vhost.size, json_integer(1));
        if (w->array && listing_wants(w->listing, x->name)) json_array_append_new(w->array, exchange_json(t, x));
    }
    w->more = x != NULL;
}

/* Moves `counts`. */
static size_t sum_seen(struct request *r, json_t *counts)
{
    size_t total = 0;
    for (void *at = json_object_iter(counts); at; at = json_object_iter_next(counts, at))
        if (caller_sees(r, slice_of(json_object_iter_key(at), json_object_iter_key_len(at))))
            total += (size_t)json_integer_value(json_object_iter_value(at));
    json_decref(counts);
    return total;
}

size_t exchanges_count_seen(struct request *r)
{
    struct walk w = {.counts = json_object()};
    do shard_call_any(node_shard(r->http->params.node, 0), list_slice, &w);
    while (w.more && !http_is_interrupted(r->http));
    return sum_seen(r, w.counts);
}

void api_exchanges_list(struct request *r, struct answer *a)
{
    struct listing listing;
    struct walk w = {.listing = &listing, .vhost = r->captures[0]};
    if (!listing_open(&listing, r, a)) return;
    if (w.vhost.data && !vhost_answer(r, w.vhost, a)) {
        listing_close(&listing);
        return;
    }
    struct stat_scope scope = {.vhost = w.vhost};
    struct stat_table *stats = listing_uses(&listing, "message") ? exchange_stats_everywhere(r, scope) : NULL;
    listing_begin(&listing, "vhost,name");
    w.counts = json_object();
    do {
        w.array = json_array();
        shard_call_any(node_shard(r->http->params.node, 0), list_slice, &w);
        caller_filter(r, w.array);
        for (size_t i = 0; i < json_array_size(w.array); i++) {
            json_t *exchange = json_copy(json_array_get(w.array, i)); /* so that its statistics are freed at once */
            exchange_stats_put(stats, exchange);
            listing_add(&listing, exchange);
        }
        json_decref(w.array);
    } while (w.more && !http_is_interrupted(r->http));
    stat_table_destroy(stats);
    listing_finish(&listing, listing.count, sum_seen(r, w.counts), a);
}

static void look(struct shard *s, void *arg)
{
    struct lookup *l = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct exchange *x = topology_exchange(t, l->vhost, l->name);
    if (x) l->found = exchange_json(t, x);
}

static json_t *find(struct request *r)
{
    struct lookup l = {r->captures[0], exchange_name_of(r->captures[1]), NULL};
    shard_call_any(node_shard(r->http->params.node, 0), look, &l);
    return l.found;
}

bool exchange_answer(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find, a);
    json_decref(found);
    return found != NULL;
}

void api_exchange_get(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find, a);
    if (!found) return;
    struct stat_scope scope = {slice_str(FLOW_EXCHANGE), r->captures[0], exchange_name_of(r->captures[1])};
    struct nested_list lists[] = {{r, "incoming"}, {r, "outgoing"}};
    struct stat_table *stats = exchange_stats_everywhere(r, scope);
    exchange_stats_put(stats, found);
    stat_table_destroy(stats);
    flows_everywhere(r, scope, (struct nested_list *[]){&lists[0], &lists[1]});
    nested_lists_answer(r, found, lists, sizeof lists / sizeof *lists, a);
    json_decref(found);
}

void api_exchange_put(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DECLARE_EXCHANGE};
    struct exchange *d = &change.exchange;
    struct buf arguments = {0};
    d->name = exchange_name_of(r->captures[1]);
    d->type = body_text(r, "type", "direct");
    bool fine = name_fits(d->name, a) && name_fits(d->type, a) && vhost_answer(r, r->captures[0], a) &&
                body_bool(r, "durable", false, &d->durable, a) &&
                body_bool(r, "auto_delete", false, &d->auto_delete, a) &&
                body_bool(r, "internal", false, &d->internal, a) && body_table(r, "arguments", &arguments, a);
    if (fine) {
        json_t *before = find(r);
        d->arguments = buf_slice(&arguments);
        if (operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, !before);
        json_decref(before);
    }
    buf_close(&arguments);
}

void api_exchange_delete(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DELETE_EXCHANGE, .exchange.name = exchange_name_of(r->captures[1])};
    if (request_condition(r, "if-unused")) change.delete_flags = DELETE_IF_UNUSED;
    if (exchange_answer(r, a) && operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, false);
}
