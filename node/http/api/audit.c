/* /api/cluster/audit lists the recent audited events of all nodes. /api/cluster/event-exchange switches the event
 * exchange on and off. */
#include <stdlib.h>

#include "node/access/audit/trail.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/budget.h"
#include "node/http/request/listing.h"
#include "node/http/state/items.h"
#include "node/http/state/peers.h"
#include "node/queue/port/events.h"

struct entries {
    json_t *array;
    const char *node;
};

static void add_entry(void *arg, const struct audit_event *e, uint64_t at_ms)
{
    struct entries *entries = arg;
    json_t *o = json_object();
    json_put(o, "at", json_number(at_ms));
    json_put(o, "node", json_string(entries->node));
    json_put(o, "action", json_string(e->name));
    json_put(o, "user", json_slice(e->actor.user));
    json_put(o, "source", json_slice(e->actor.address));
    json_put(o, "protocol", json_string(e->actor.protocol));
    json_put(o, "result", json_string(e->unconfirmed ? "unknown" : "done"));
    json_put(o, "object", json_table(buf_slice(&e->fields)));
    json_put(o, "number", json_number(json_array_size(entries->array)));
    json_array_append_new(entries->array, o);
}

json_t *audit_here(struct http *h)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct entries entries = {json_array(), settings->name};
    if (settings->audit) audit_trail_walk(settings->audit, add_entry, &entries);
    return entries.array;
}

static struct slice query_text(struct request *r, const char *name)
{
    const char *text = request_query(r, name);
    return text ? slice_str(text) : (struct slice){0};
}

/* Oldest first. ?after=MILLISECONDS since 1970, ?user=, ?action=, ?vhost= and ?name= select entries. */
void api_audit_list(struct request *r, struct answer *a)
{
    const char *after = request_query(r, "after");
    if (!http_budget_acquire(r)) return;
    json_int_t after_ms = after ? strtoll(after, NULL, 10) : 0;
    json_t *all = listing_sort(peers_list(r->http->peers, audit_here(r->http), "audit"), "at,node,number");
    json_t *shown = json_array(), *entry;
    size_t i;
    json_array_foreach(all, i, entry)
    {
        json_object_del(entry, "number"); /* it only orders the entries of one millisecond */
        if (json_integer_value(json_object_get(entry, "at")) > after_ms) json_array_append(shown, entry);
    }
    json_decref(all);
    listing_keep(shown, NULL, "user", query_text(r, "user"));
    listing_keep(shown, NULL, "action", query_text(r, "action"));
    listing_keep(shown, "object", "vhost", query_text(r, "vhost"));
    listing_keep(shown, "object", "name", query_text(r, "name"));
    struct rows *rows = rows_create(SIZE_MAX, false);
    json_array_foreach(shown, i, entry) rows_add(rows, (struct slice){0}, entry);
    json_decref(shown);
    rows_finish(rows, 0, SIZE_MAX, (struct slice){0}, (struct slice){0});
    rows_send(&rows, 1, r->http->budget, a);
}

/* --- the event exchange --- */

static void look_for_exchange(struct shard *s, void *arg)
{
    *(bool *)arg = events_are_published(shard_broker(s));
}

bool event_exchange_exists(struct http *h)
{
    bool exists = false;
    shard_call_any(node_shard(h->params.node, 0), look_for_exchange, &exists);
    return exists;
}

void api_event_exchange_get(struct request *r, struct answer *a)
{
    json_t *o = json_object();
    json_put(o, "enabled", json_boolean(event_exchange_exists(r->http)));
    json_put(o, "vhost", json_slice(slice_str(node_settings(r->http->params.node)->event_vhost)));
    json_put(o, "name", json_string(AUDIT_EXCHANGE));
    answer_json(a, o);
}

static void switch_exchange(struct request *r, bool on, struct answer *a)
{
    struct topology_command command = events_exchange_command(node_settings(r->http->params.node)->event_vhost, on);
    if (item_change(r, &command, a)) answer_done(a, false);
}

void api_event_exchange_put(struct request *r, struct answer *a)
{
    switch_exchange(r, true, a);
}

void api_event_exchange_delete(struct request *r, struct answer *a)
{
    switch_exchange(r, false, a);
}
