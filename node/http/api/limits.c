/* /api/vhost-limits and /api/user-limits */

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"

/* Makes one object for each owner: {"vhost": ..., "value": {"max-queues": 5}}. The limits arrive sorted by owner. */
struct grouping {
    const char *key;
    struct slice owner;
    json_t *last; /* It may continue in the next batch. */
    struct sink next;
};

static void add_limits(void *arg, json_t *items)
{
    struct grouping *g = arg;
    json_t *complete = json_array();
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        json_t *name = json_object_get(item, g->key);
        if (g->owner.data && !slice_equal(slice_json(name), g->owner)) continue;
        if (!g->last || !json_equal(json_object_get(g->last, g->key), name)) {
            if (g->last) json_array_append_new(complete, g->last);
            g->last = json_pack("{s:O, s:{}}", g->key, name, "value");
        }
        json_object_set(json_object_get(g->last, "value"), json_string_value(json_object_get(item, "limit")),
                        json_object_get(item, "value"));
    }
    json_decref(items);
    g->next.add(g->next.self, complete);
}

static void each_owner(struct http *h, enum registry_kind kind, struct slice owner, struct sink sink)
{
    struct grouping g = {kind == REGISTRY_VHOST_LIMIT ? "vhost" : "user", owner, .next = sink};
    struct item_name wanted = {.kind = kind};
    if (kind == REGISTRY_VHOST_LIMIT) wanted.vhost = owner;
    else wanted.name = owner;
    items_each(h, wanted, (struct sink){add_limits, &g});
    if (g.last) sink.add(sink.self, json_pack("[o]", g.last));
}

json_t *limits_grouped(struct http *h, enum registry_kind kind, struct slice owner)
{
    json_t *groups = json_array();
    each_owner(h, kind, owner, sink_of_array(groups));
    return groups;
}

static void answer_list(struct request *r, enum registry_kind kind, struct slice owner, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "");
    each_owner(r->http, kind, owner,
               listing_prepared_sink(&listing, kind == REGISTRY_VHOST_LIMIT ? caller_filter : NULL));
    listing_finish(&listing, listing.count, listing.count, a);
}

static struct item_name limit_of(const struct request *r, enum registry_kind kind)
{
    const struct slice *c = r->captures;
    if (kind == REGISTRY_VHOST_LIMIT) return (struct item_name){kind, c[0], c[1], {0}};
    return (struct item_name){kind, {0}, c[0], c[1]};
}

static void put_limit(struct request *r, enum registry_kind kind, struct answer *a)
{
    static const char *const needed[] = {"value", NULL};
    if (body_requires(r, needed, a) &&
        item_set(r, limit_of(r, kind), json_incref(json_object_get(r->body, "value")), a))
        answer_done(a, false);
}

/* As RabbitMQ: what is not set can be cleared too. */
static void delete_limit(struct request *r, enum registry_kind kind, struct answer *a)
{
    json_t *before = item_get(r->http, limit_of(r, kind));
    if (before) item_delete(r, limit_of(r, kind), a);
    else answer_done(a, false);
    json_decref(before);
}

void api_vhost_limits_list(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    if (!vhost.data || vhost_answer(r, vhost, a)) answer_list(r, REGISTRY_VHOST_LIMIT, vhost, a);
}

void api_vhost_limit_put(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) put_limit(r, REGISTRY_VHOST_LIMIT, a);
}

void api_vhost_limit_delete(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) delete_limit(r, REGISTRY_VHOST_LIMIT, a);
}

void api_user_limits_list(struct request *r, struct answer *a)
{
    struct slice user = r->captures[0];
    if (caller_monitors(r)) {
        if (!user.data || user_answer(r, user, a)) answer_list(r, REGISTRY_USER_LIMIT, user, a);
    } else if (user.data && !slice_is(user, r->caller.user)) {
        answer_error(a, 401, "not_authorised", "Not monitor user");
    } else {
        answer_list(r, REGISTRY_USER_LIMIT, slice_str(r->caller.user), a);
    }
}

void api_user_limit_put(struct request *r, struct answer *a)
{
    if (user_answer(r, r->captures[0], a)) put_limit(r, REGISTRY_USER_LIMIT, a);
}

void api_user_limit_delete(struct request *r, struct answer *a)
{
    if (user_answer(r, r->captures[0], a)) delete_limit(r, REGISTRY_USER_LIMIT, a);
}
