/* GET /api/mqtt/sessions. The leader of each Raft group sorts the names of its sessions, and describes only those that
 * the requested page can need.
 *
 * The task has the visible `vhosts` as keys, the only visible `owner` if there is one, the `name` to search for,
 * `is_regex`, how many sessions are `needed`, and which groups are `done` (see leaders_each()). Each session is sent as
 * JSON text, which takes far less memory than a tree of values. */
#include "node/queue/machine/mqtt_sessions.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/packet.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/queue/leader/leader.h"

enum {
    SECOND_MS = 1000,
    ANSWER_SESSIONS = 4096 /* Beyond these, a node leaves its other groups for the next round. */
};

struct survey {
    const json_t *vhosts;
    struct slice owner;
    uint32_t group;
    bool leads;
    const struct topology *topology; /* only during a call on the shard */
    struct buf copied;               /* The names of the `total` visible sessions. */
    struct mqtt_session_name *names; /* The `count` matching ones, which borrow from `copied`. */
    size_t total, count, described, needed;
    json_t *items;
};

/* --- on the leader's shard --- */

static bool is_visible_owner(const struct survey *v, struct slice owner)
{
    return !v->owner.data || slice_equal(owner, v->owner);
}

static void copy_name(void *arg, const struct mqtt_session_name *name, struct slice owner)
{
    struct survey *v = arg;
    if (!is_visible_owner(v, owner) || !json_object_getn(v->vhosts, (const char *)name->vhost.data, name->vhost.size) ||
        name->vhost_id != topology_vhost_id(v->topology, name->vhost))
        return;
    buf_put_counted(&v->copied, name->vhost);
    buf_put_varint(&v->copied, name->vhost_id);
    buf_put_counted(&v->copied, name->client_id);
    v->total++;
}

static void copy_names(struct shard *s, void *arg)
{
    struct survey *v = arg;
    const struct host *h = host_of_led_group(shard_broker(s), v->group);
    v->leads = h != NULL;
    v->topology = broker_topology(shard_broker(s));
    if (h) queue_machine_visit_mqtt_sessions(host_queues(h), copy_name, v);
}

static json_t *subscriptions_json(struct slice list)
{
    json_t *all = json_array();
    struct mqtt_subscription sub;
    for (struct reader r = reader_of(list); mqtt_subscription_next(&r, &sub);) {
        if (sub.options & MQTT_OPTION_ENDING) continue;
        json_t *o = json_pack("{s:o, s:i}", "filter", json_slice(sub.filter), "qos", sub.options & MQTT_OPTION_QOS);
        json_put(o, "no_local", json_boolean(sub.options & MQTT_OPTION_NO_LOCAL));
        json_put(o, "retain_as_published", json_boolean(sub.options & MQTT_OPTION_RETAIN_AS_PUBLISHED));
        json_put(o, "identifier", sub.id ? json_number(sub.id) : json_null());
        json_array_append_new(all, o);
    }
    return all;
}

static json_t *session_json(struct shard *s, uint32_t group, const struct mqtt_session_name *name,
                            const struct mqtt_session_stat *stat)
{
    struct broker *b = shard_broker(s);
    const struct queue_record *queue = topology_queue_by_id(broker_topology(b), stat->queue);
    uint64_t now_ms = group_machine_ms(broker_group(b, group));
    uint64_t left_ms = stat->expires_ms > now_ms ? stat->expires_ms - now_ms : 0;
    enum auth_backend_kind realm = AUTH_BACKEND_INTERNAL;
    struct slice user = stat->owner;
    struct queue_stat backlog = {0};
    json_t *o = json_object();
    auth_split_owner(stat->owner, &user, &realm);
    if (queue) queue_machine_stat(broker_queues(b, group), stat->queue, &backlog);
    json_put(o, "vhost", json_slice(name->vhost));
    json_put(o, "client_id", json_slice(name->client_id));
    json_put(o, "user", json_slice(user));
    json_put(o, "auth_backend", json_string(auth_realm_name(realm)));
    json_put(o, "state", json_string(stat->node ? "connected" : "offline"));
    json_put(o, "node", stat->node ? json_string(member_name(s, stat->node)) : json_null());
    json_put(o, "expiry_interval_s", stat->expiry_s == MQTT_NEVER_EXPIRES ? json_null() : json_number(stat->expiry_s));
    json_put(o, "expires_in_s", stat->expires_ms ? json_number(left_ms / SECOND_MS) : json_null());
    json_put(o, "has_will", json_boolean(stat->has_will));
    json_put(o, "queue", queue ? json_slice(queue->name) : json_null());
    json_put(o, "messages", json_number(backlog.ready + backlog.unacked + backlog.delayed));
    json_put(o, "subscriptions", subscriptions_json(stat->subscriptions));
    return o;
}

static bool needs_more(const struct survey *v)
{
    return v->leads && v->described < v->count && json_array_size(v->items) < v->needed;
}

static void describe_some(struct shard *s, void *arg)
{
    struct survey *v = arg;
    const struct host *h = host_of_led_group(shard_broker(s), v->group);
    v->leads = h != NULL;
    for (size_t work = 0; work < HTTP_SLICE && needs_more(v); work++) {
        const struct mqtt_session_name *name = &v->names[v->described++];
        struct mqtt_session_stat stat;
        if (!queue_machine_mqtt_session(host_queues(h), name, &stat) || !is_visible_owner(v, stat.owner)) continue;
        json_t *session = session_json(s, v->group, name, &stat);
        work += json_array_size(json_object_get(session, "subscriptions"));
        json_array_append_new(v->items, session);
    }
}

/* --- on the leader's node --- */

static int by_name(const void *left, const void *right)
{
    const struct mqtt_session_name *a = left, *b = right;
    int order = slice_compare(a->vhost, b->vhost);
    return order ? order : slice_compare(a->client_id, b->client_id);
}

static void select_names(struct survey *v, const struct listing *search)
{
    struct reader r = reader_of(buf_slice(&v->copied));
    v->names = mem_alloc((v->total + 1) * sizeof *v->names);
    for (size_t i = 0; i < v->total; i++) {
        struct mqtt_session_name *name = &v->names[v->count];
        name->vhost = reader_counted(&r);
        name->vhost_id = reader_varint(&r);
        name->client_id = reader_counted(&r);
        v->count += listing_wants(search, name->client_id);
    }
    qsort(v->names, v->count, sizeof *v->names, by_name);
}

static void convert_to_text(json_t *items, size_t from)
{
    struct buf text = {0};
    for (size_t i = from; i < json_array_size(items); i++) {
        buf_clear(&text);
        json_append_text(&text, json_array_get(items, i));
        json_array_set_new(items, i, json_slice(buf_slice(&text)));
    }
    buf_close(&text);
}

/* Returns the number of sessions that it has described. */
static size_t survey_group(struct http *h, const json_t *task, const struct listing *search, uint32_t group,
                           json_t *replies)
{
    struct survey v = {json_object_get(task, "vhosts"), text_at(task, "owner"), group,
                       .needed = json_get_u64(task, "needed"), .items = json_array()};
    json_t *reply = json_pack("{s:i, s:o}", "group", (int)group, "items", v.items);
    struct shard *shard = shard_of_source(h, reply);
    shard_call_any(shard, copy_names, &v);
    select_names(&v, search);
    for (size_t from = 0; needs_more(&v); from = json_array_size(v.items)) {
        shard_call_any(shard, describe_some, &v);
        convert_to_text(v.items, from);
    }
    json_set_u64(reply, "total", v.total);
    json_set_u64(reply, "count", v.count - v.described + json_array_size(v.items));
    if (v.leads) json_array_append(replies, reply);
    json_decref(reply);
    mem_free(v.names);
    buf_close(&v.copied);
    return v.leads ? v.described : 0;
}

json_t *mqtt_sessions_here(struct http *h, const json_t *task)
{
    json_t *replies = json_array();
    const json_t *done = json_object_get(task, "done");
    size_t sessions = 0;
    struct listing search;
    if (listing_of_name(&search, (const char *)text_at(task, "name").data, json_get_u64(task, "is_regex")))
        for (uint32_t group = 1; group < node_settings(h->params.node)->placement.group_count; group++)
            if (sessions < ANSWER_SESSIONS && json_is_false(json_array_get(done, group)))
                sessions += survey_group(h, task, &search, group, replies);
    listing_close(&search);
    return replies;
}

/* --- on the node that has the request --- */

/* Monitors see all sessions, as they see all connections. Other users see their own. */
static json_t *task_of(struct request *r, const struct listing *l)
{
    json_t *task = json_pack("{s:s}", "work", "mqtt sessions");
    struct buf owner = {0};
    if (!caller_monitors(r)) {
        auth_put_owner(&owner, slice_str(r->caller.user), access_realm(&r->caller.identity));
        json_put(task, "owner", json_slice(buf_slice(&owner)));
    }
    if (l->name) json_put(task, "name", json_slice(slice_str(l->name)));
    json_set_u64(task, "is_regex", l->pattern != NULL);
    json_set_u64(task, "needed", listing_needs(l));
    buf_close(&owner);
    return task;
}

struct session_listing {
    struct listing listing;
    uint64_t count, total;
};

static void add_sessions(void *arg, json_t *reply)
{
    struct session_listing *s = arg;
    const json_t *items = json_object_get(reply, "items");
    s->count += json_get_u64(reply, "count");
    s->total += json_get_u64(reply, "total");
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *text = json_array_get(items, i);
        json_t *item = json_loadb(json_string_value(text), json_string_length(text), JSON_ALLOW_NUL, NULL);
        if (item) listing_add(&s->listing, item);
    }
}

void api_mqtt_sessions_list(struct request *r, struct answer *a)
{
    struct session_listing s = {0};
    if ((r->captures[0].data && !vhost_answer(r, r->captures[0], a)) || !listing_open(&s.listing, r, a)) return;
    listing_begin(&s.listing, "vhost,client_id");
    if (leaders_each(r, task_of(r, &s.listing), add_sessions, &s, a)) listing_finish(&s.listing, s.count, s.total, a);
    else listing_close(&s.listing);
}
