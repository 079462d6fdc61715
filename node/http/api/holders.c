/* The clients that hold a queue's unacknowledged messages (holders.h). A replica knows the deliveries, and the client's node
 * knows the channel. */
#include "node/http/api/holders.h"

#include "base/mem.h"
#include "base/u64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/selection.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/client_walk.h"
#include "node/queue/machine/holders.h"
#include "replication/group/group.h"

struct lookup {
    struct slice vhost, name;
    json_t *reply;
};

static json_t *holder_json(const struct holder *holder, uint64_t now_ms)
{
    json_t *o = json_object();
    const char *kind = holder->consumer ? "cancelled_consumer" : "get";
    json_put(o, "kind", json_string(holder->is_attached ? "consumer" : kind));
    json_put(o, "consumer_tag", holder->is_attached ? json_slice(holder->tag) : json_null());
    json_put(o, "connection", json_slice(holder->client.connection));
    json_put(o, "user", json_slice(holder->client.user));
    json_put(o, "channel", json_null());
    json_put(o, "node", json_null());
    json_put(o, "prefetch_count", json_number(holder->prefetch));
    json_put(o, "messages_unacknowledged", json_number(holder->messages));
    json_put(o, "oldest_unacknowledged_ms", json_number(u64_minus(now_ms, holder->oldest_ms)));
    json_put(o, "last_settled_ms", holder->settled_ms ? json_number(u64_minus(now_ms, holder->settled_ms)) : json_null());
    json_put(o, "port_id", json_number(holder->port)); /* add_channel() removes these two. */
    json_put(o, "consumer_id", json_number(holder->consumer));
    return o;
}

static void look_up(struct shard *s, void *arg)
{
    struct lookup *lookup = arg;
    struct broker *b = shard_broker(s);
    const struct queue_record *q = topology_queue(broker_topology(b), lookup->vhost, lookup->name);
    const struct queue_machine *m = q ? broker_queues(b, q->group) : NULL;
    if (!m || !queue_machine_settings(m, q->id)) return;
    const struct group *group = broker_group(b, q->group);
    struct group_status status;
    group_status(group, &status);
    if (!status.leader) return;

    struct holder_list list = {0};
    json_t *holders = json_array();
    uint64_t now_ms = group_machine_ms_at(group, shard_now_ms(s));
    queue_machine_holders(m, q->id, &list);
    for (size_t i = 0; i < list.count && i < HOLDERS_LISTED_MAX; i++)
        json_array_append_new(holders, holder_json(&list.items[i], now_ms));
    lookup->reply =
        json_pack("{s:b, s:o, s:I}", "leads", status.leads, "holders", holders, "holder_count", (json_int_t)list.count);
    mem_free(list.items);
}

static json_t *holders_here(struct http *h, struct slice vhost, struct slice name)
{
    struct lookup lookup = {.vhost = vhost, .name = name};
    each_shard(h, look_up, &lookup);
    return lookup.reply;
}

json_t *holders_of_question(struct http *h, struct slice question)
{
    json_t *asked = json_loadb((const char *)question.data, question.size, JSON_ALLOW_NUL, NULL);
    json_t *reply =
        holders_here(h, slice_json(json_object_get(asked, "vhost")), slice_json(json_object_get(asked, "name")));
    json_decref(asked);
    return reply;
}

/* Returns the leader's reply. A follower's will do if the leader runs a version that does not know the request. */
static json_t *holders_anywhere(struct http *h, struct slice vhost, struct slice name)
{
    json_t *best = holders_here(h, vhost, name);
    if (json_is_true(json_object_get(best, "leads"))) return best;
    struct buf line = {0};
    json_t *question = json_pack("{s:o, s:o}", "vhost", json_slice(vhost), "name", json_slice(name));
    question_encode(&line, "holders", question);
    json_t *replies = peers_ask(h->peers, (const char *)line.data);
    for (size_t i = 0; i < json_array_size(replies); i++) {
        json_t *reply = json_array_get(replies, i);
        if (!json_is_object(reply) || (best && !json_is_true(json_object_get(reply, "leads")))) continue;
        json_decref(best);
        best = json_incref(reply);
    }
    json_decref(replies);
    json_decref(question);
    buf_close(&line);
    return best;
}

static bool has_same(const json_t *a, const json_t *b, const char *key)
{
    return json_equal(json_object_get(a, key), json_object_get(b, key));
}

/* A port belongs to one channel, so any consumer of the holder's port names that channel. */
static void add_channel(json_t *holder, const json_t *queue, const json_t *consumers)
{
    for (size_t i = 0; i < json_array_size(consumers); i++) {
        const json_t *consumer = json_array_get(consumers, i), *channel = json_object_get(consumer, "channel_details");
        const json_t *source = json_object_get(consumer, "queue");
        if (!has_same(holder, consumer, "port_id") || !has_same(queue, source, "name") ||
            !has_same(queue, source, "vhost"))
            continue;
        json_object_set(holder, "connection", json_object_get(channel, "connection_name"));
        json_object_set(holder, "channel", json_object_get(channel, "number"));
        json_object_set(holder, "node", json_object_get(channel, "node"));
        json_object_set(holder, "user", json_object_get(channel, "user"));
        if (has_same(holder, consumer, "consumer_id"))
            json_object_set(holder, "consumer_tag", json_object_get(consumer, "consumer_tag"));
    }
}

struct naming {
    const json_t *holders, *queue;
};

static void add_channels(void *self, json_t *consumers)
{
    const struct naming *n = self;
    for (size_t i = 0; i < json_array_size(n->holders); i++)
        add_channel(json_array_get(n->holders, i), n->queue, consumers);
    json_decref(consumers);
}

void holders_put(struct request *r, json_t *queue)
{
    json_t *reply = holders_anywhere(r->http, r->captures[0], r->captures[1]);
    json_t *holders = json_object_get(reply, "holders");
    if (json_array_size(holders)) {
        struct naming naming = {holders, queue};
        struct selection of_queue = {"queue", "name", r->captures[1], .next = {add_channels, &naming}};
        struct buf ids = {0};
        struct stat_scope scope = client_walk_scope_of_consumers(r->http, r->captures[0], r->captures[1], &ids);
        stat_rows_each(r, consumers_here, "consumers", scope, selection_sink(&of_queue));
        buf_close(&ids);
    }
    for (size_t i = 0; i < json_array_size(holders); i++) {
        json_object_del(json_array_get(holders, i), "port_id");
        json_object_del(json_array_get(holders, i), "consumer_id");
    }
    if (holders) {
        json_object_set(queue, "holders", holders);
        json_object_set(queue, "holder_count", json_object_get(reply, "holder_count"));
    }
    json_decref(reply);
}
