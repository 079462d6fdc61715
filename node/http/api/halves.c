/* /api/half-messages: messages that wait until their transaction is over (docs/internals/decisions/0017-half-messages.md): since
 * when, for whom, and what the broker does about it. */
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/operations.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/queue/machine/half_owner.h"

struct walk {
    json_t *array;
    uint32_t group;
    size_t cursor; /* within the group */
};

static json_t *half_json(const struct half_stat *half, uint64_t now_ms, const char *node)
{
    json_t *o = json_object();
    json_put(o, "vhost", json_slice(half->vhost));
    json_put(o, "id", json_slice(half->id));
    struct half_owner owner = half_owner_read(half->user);
    json_put(o, "user", json_slice(owner.user));
    if (owner.realm != HALF_ANY_REALM) json_put(o, "user_backend", json_string(half_realm_name(owner.realm)));
    json_put(o, "exchange", json_slice(half->exchange));
    json_put(o, "routing_key", json_slice(half->routing_key));
    json_put(o, "bytes", json_number(half->bytes));
    json_put(o, "age_ms", json_number(now_ms > half->since_ms ? now_ms - half->since_ms : 0));
    json_put(o, "check_queue", half->check_queue.data ? json_slice(half->check_queue) : json_null());
    json_put(o, "asked", json_number(half->asked));
    json_put(o, "checks", json_number(half->checks));
    json_put(o, "next_ms", json_number(half->due_ms > now_ms ? half->due_ms - now_ms : 0));
    json_put(o, "node", json_string(node));
    return o;
}

/* On the shard's thread: some of those that it leads. */
static void slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    unsigned found = 0;
    for (; w->group < settings->placement.group_count && found < HTTP_SLICE; w->group++, w->cursor = 0) {
        const struct queue_machine *m = broker_queues(b, w->group);
        struct half_stat half;
        if (!m || broker_leader(b, w->group) != settings->node) continue;
        uint64_t now_ms = group_machine_ms(broker_group(b, w->group));
        for (; found < HTTP_SLICE && queue_machine_next_half(m, &w->cursor, &half); found++)
            json_array_append_new(w->array, half_json(&half, now_ms, settings->name));
        if (found == HTTP_SLICE) return; /* there may be more of this group */
    }
}

void halves_here(struct http *h, struct sink sink)
{
    struct walk w = {0};
    const struct node_settings *settings = node_settings(h->params.node);
    for (uint16_t i = 0; i < settings->shard_count; i++) {
        w.group = 1;
        w.cursor = 0;
        do {
            w.array = json_array();
            shard_call_any(node_shard(h->params.node, i), slice, &w);
            sink.add(sink.self, w.array);
        } while (w.group < settings->placement.group_count);
    }
}

/* A half message of version 1.0 records only the name of its publisher, so it may be that of an internal namesake. */
static bool name_is_own(const struct request *r, struct slice name)
{
    if (access_realm(&r->caller.identity) == AUTH_BACKEND_INTERNAL) return true;
    json_t *namesake = item_get(r->http, (struct item_name){.kind = REGISTRY_USER, .name = name});
    bool is_own = !namesake;
    json_decref(namesake);
    return is_own;
}

/* Monitors see all half messages, as they see all connections. Other users see their own, and those of exchanges that they
 * may read. */
static json_t *readable(struct request *r, json_t *halves)
{
    if (caller_monitors(r)) return halves;
    json_t *shown = json_array(), *half, *checked = NULL;
    struct slice given = buf_slice(&r->caller.identity.given_name);
    bool allowed = false, by_name = name_is_own(r, slice_str(r->caller.user));
    bool by_given_name = given.size && name_is_own(r, given);
    const char *own_backend = auth_realm_name(access_realm(&r->caller.identity));
    size_t i;
    halves = listing_sort(halves, "vhost,exchange"); /* one check for each exchange */
    json_array_foreach(halves, i, half)
    {
        struct refusal why;
        json_t *vhost = json_object_get(half, "vhost"), *exchange = json_object_get(half, "exchange");
        if (!json_equal(vhost, json_object_get(checked, "vhost")) ||
            !json_equal(exchange, json_object_get(checked, "exchange")))
            allowed = operation_check_permission(r, slice_json(vhost), AUTH_READ, RESOURCE_EXCHANGE,
                                                 slice_json(exchange), &why);
        checked = half;
        struct slice user = slice_json(json_object_get(half, "user"));
        struct slice backend = slice_json(json_object_get(half, "user_backend"));
        bool has_name = slice_is(user, r->caller.user), has_given_name = given.size && slice_equal(user, given);
        bool is_own = backend.size ? slice_is(backend, own_backend) && (has_name || has_given_name)
                                   : (by_name && has_name) || (by_given_name && has_given_name);
        if (allowed || is_own) json_array_append(shown, half);
    }
    json_decref(halves);
    return shown;
}

static json_t *visible(struct request *r, json_t *halves)
{
    return readable(r, caller_filter(r, listing_keep(halves, NULL, "vhost", r->captures[0])));
}

void api_half_messages_list(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    struct listing listing;
    if ((vhost.data && !vhost_answer(r, vhost, a)) || !listing_open(&listing, r, a)) return;
    listing_begin(&listing, "vhost,user,id");
    struct sink sink = listing_prepared_sink(&listing, visible);
    halves_here(r->http, sink);
    peers_each(r, "half messages", (struct slice){0}, sink);
    listing_finish(&listing, listing.count, listing.count, a);
}
