/* /api/channels and /api/consumers */
#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/formats/message/table.h"
#include "node/http/api/erlang_fields.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/queue_json.h"
#include "node/http/api/selection.h"
#include "node/http/api/streams.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/ends.h"
#include "node/http/state/shards.h"
#include "node/http/stats/client_walk.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/stats.h"
#include "node/queue/machine/single_active.h"
#include "router/policy.h"
#include "router/vhost_defaults.h"

static json_t *channel_json(struct shard *s, const struct shard_connection_info *c,
                            const struct session_channel_info *i)
{
    json_t *o = json_object(), *details = channel_details(s, c, i->number), *connection = json_object();
    static const char *const shared[] = {"peer_host", "peer_port"};
    json_put(connection, "name", json_string(c->session.peer));
    for (size_t k = 0; k < sizeof shared / sizeof shared[0]; k++)
        if (json_object_get(details, shared[k]))
            json_object_set(connection, shared[k], json_object_get(details, shared[k]));
    json_object_set(o, "name", json_object_get(details, "name"));
    json_decref(details);
    json_put(o, "connection_details", connection);
    json_put(o, "number", json_integer(i->number));
    json_put(o, "user", json_slice(c->session.user));
    if (c->session.realm) json_put(o, "auth_backend", json_string(c->session.realm));
    json_put(o, "user_who_performed_action", json_slice(c->session.user));
    json_put(o, "vhost", json_slice(c->session.vhost));
    json_put(o, "node", json_string(shard_settings(s)->name));
    json_put(o, "state", json_string(c->session.blocked ? "flow" : "running"));
    json_put(o, "confirm", json_boolean(i->confirm));
    json_put(o, "transactional", json_boolean(i->transactional));
    json_put(o, "consumer_count", json_number(i->consumers));
    json_put(o, "messages_unacknowledged", json_number(i->unacked));
    json_put(o, "messages_unconfirmed", json_number(i->unconfirmed));
    json_put(o, "messages_uncommitted", json_number(i->uncommitted));
    json_put(o, "acks_uncommitted", json_number(i->acks_uncommitted));
    json_put(o, "prefetch_count", json_integer(i->prefetch));
    json_put(o, "global_prefetch_count", json_integer(i->global_prefetch));
    json_put(o, "pending_raft_commands", json_number(i->unconfirmed));
    json_put(o, "cached_segments", json_integer(0));
    struct stats stats = {0};
    stats_of_session(&stats, &i->stats);
    json_put(o, "message_stats", message_stats_json(&stats));
    return o;
}

/* Returns the acknowledgement timeout that applies to the consumer, or 0 if none does. */
static uint64_t timeout_ms_of(struct shard *s, const struct queue_record *q, const struct session_consumer_info *i)
{
    struct queue_settings settings;
    int64_t own_ms;
    if (i->no_ack || q->is_log) return 0;
    if (amqp_table_find_integer(i->arguments, "x-consumer-timeout", &own_ms)) return (uint64_t)own_ms;
    if (policy_queue_arguments(broker_topology(shard_broker(s)), q, &settings) && settings.consumer_timeout_ms >= 0)
        return (uint64_t)settings.consumer_timeout_ms;
    return vhost_consumer_timeout_ms(broker_topology(shard_broker(s)), q, shard_settings(s)->session.consumer_timeout_ms);
}

static json_t *consumer_json(struct shard *s, const struct shard_connection_info *c, uint16_t channel,
                             const struct session_consumer_info *i)
{
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), i->queue);
    if (!q) return NULL;
    json_t *o = json_object(), *queue = json_object();
    json_put(queue, "name", json_slice(q->name));
    json_put(queue, "vhost", json_slice(q->vhost));
    json_put(o, "queue", queue);
    json_put(o, "channel_details", channel_details(s, c, channel));
    json_put(o, "consumer_tag", json_slice(i->tag));
    json_put(o, "ack_required", json_boolean(!i->no_ack));
    json_put(o, "exclusive", json_boolean(i->exclusive));
    json_put(o, "prefetch_count", json_integer(i->prefetch));
    json_put(o, "arguments", json_table(i->arguments));
    json_put(o, "active", json_true());
    json_put(o, "activity_status", json_string("up"));
    json_put(o, "consumer_id",
             json_integer(i->id)); /* with the port, for find_active(); taken out before it is shown */
    json_put(o, "port_id", json_number(broker_channel_port(c->broker, channel, i->group)));
    json_put(o, "consumer_timeout", json_number(timeout_ms_of(s, q, i)));
    if (i->reads) {
        json_put(o, LOG_ID, json_number(i->queue));
        json_put(o, LOG_PLACE, json_number(i->next));
    }
    return o;
}

static bool list_channels_with(struct client_rows *c, void (*add)(struct client_rows *c, const struct session_channel_info *channel))
{
    struct session_channel_info channel;
    while (!client_rows_are_full(c)) {
        if (!session_next_channel(c->connection.handle, &c->position, &channel)) return true;
        if (c->channel < 0 || c->channel == channel.number) add(c, &channel);
    }
    return false;
}

static void add_channel(struct client_rows *c, const struct session_channel_info *channel)
{
    json_array_append_new(c->rows, channel_json(c->shard, &c->connection, channel));
}

static void add_consumers(struct client_rows *c, const struct session_channel_info *channel)
{
    struct session_consumer_info info;
    for (size_t cursor = 0; session_next_consumer(c->connection.handle, channel->number, &cursor, &info);) {
        json_t *o = client_rows_want_queue(c, info.queue) ? consumer_json(c->shard, &c->connection, channel->number, &info) : NULL;
        if (o) json_array_append_new(c->rows, o);
    }
}

static bool list_channels(struct client_rows *c)
{
    return list_channels_with(c, add_channel);
}

static bool list_consumers(struct client_rows *c)
{
    return list_channels_with(c, add_consumers);
}

static bool has_consumer(const struct session *session, uint64_t queue)
{
    struct session_channel_info channel;
    struct session_consumer_info info;
    for (uint64_t at = 0; session_next_channel(session, &at, &channel);)
        for (size_t cursor = 0; session_next_consumer(session, channel.number, &cursor, &info);)
            if (info.queue == queue) return true;
    return false;
}

struct rating {
    const struct stat_query *query;
    struct sink next;
};

static void add_with_rates(void *self, json_t *channels)
{
    const struct rating *rating = self;
    struct http *h = rating->query->http;
    const struct view *v = rating->query->view;
    for (size_t i = 0; i < json_array_size(channels); i++) {
        char key[200];
        json_t *o = json_array_get(channels, i);
        snprintf(key, sizeof key, "channel %s", json_string_value(json_object_get(o, "name")));
        sampler_details(h->sampler, key, v, RANGE_MSG_RATES, json_object_get(o, "message_stats"));
        sampler_put_idle(h->sampler, key, o);
        erlang_fields_put_process(o, v);
    }
    rating->next.add(rating->next.self, channels);
}

void channels_here(const struct stat_query *query, struct sink sink)
{
    client_walk_list(query, list_channels, NULL, (struct sink){add_with_rates, &(struct rating){query, sink}});
}

void consumers_here(const struct stat_query *query, struct sink sink)
{
    client_walk_list(query, list_consumers, has_consumer, sink);
    /* The clients of the other two protocols have no channels, and read only streams, whose scopes have no IDs. */
    if (slice_is(query->scope.kind, FLOW_CHANNEL) || query->scope.ids.data) return;
    stream_consumers_here(query, sink);
    kafka_consumers_here(query, sink);
}

/* --- single active consumers: which one it is, the queue's replica here knows --- */

struct looking {
    json_t *consumers;
    size_t from, to;
};

static void look(struct shard *s, void *arg)
{
    struct looking *l = arg;
    struct broker *b = shard_broker(s);
    for (size_t i = l->from; i < l->to; i++) {
        json_t *o = json_array_get(l->consumers, i), *queue = json_object_get(o, "queue");
        const struct queue_record *q = topology_queue(broker_topology(b), slice_json(json_object_get(queue, "vhost")),
                                                      slice_json(json_object_get(queue, "name")));
        const struct queue_machine *m = q ? broker_queues(b, q->group) : NULL;
        struct consumer_stat one;
        if (!m || !queue_machine_single_active(m, q->id, &one)) continue;
        bool active = one.active && one.port == (uint64_t)json_integer_value(json_object_get(o, "port_id")) &&
                      one.consumer == json_integer_value(json_object_get(o, "consumer_id"));
        json_put(o, "active", json_boolean(active));
        json_put(o, "activity_status", json_string(active ? "single_active" : "waiting"));
    }
}

struct consumer_search {
    struct request *request;
    struct sink sink;
};

static void complete_consumers(void *self, json_t *all)
{
    struct consumer_search *search = self;
    struct request *r = search->request;
    for (size_t i = 0; i < json_array_size(all); i += HTTP_SLICE / 4) {
        size_t left = json_array_size(all) - i;
        struct looking l = {all, i, i + (left < HTTP_SLICE / 4 ? left : HTTP_SLICE / 4)};
        each_shard(r->http, look, &l);
    }
    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *o = json_array_get(all, i);
        json_object_del(o, "consumer_id");
        json_object_del(o, "port_id");
    }
    search->sink.add(search->sink.self, all);
}

static void each_consumer(struct request *r, struct stat_scope scope, struct sink sink)
{
    struct lag_search lags = {r, sink};
    struct consumer_search search = {r, lag_sink(&lags)};
    struct selection in_vhost = {"queue", "vhost", scope.vhost, .next = {complete_consumers, &search}};
    struct selection named = {slice_is(scope.kind, FLOW_QUEUE) ? "queue" : "channel_details", "name", scope.name,
                              .next = selection_sink(&in_vhost)};
    stat_rows_each(r, consumers_here, "consumers", scope, selection_sink(&named));
    lag_search_finish(&lags);
}

/* --- paths --- */

static void each_channel(struct request *r, struct stat_scope scope, struct sink sink)
{
    struct selection seen = {NULL, "vhost", scope.vhost, r, sink};
    struct selection named = {slice_is(scope.kind, SCOPE_CONNECTION) ? "connection_details" : NULL, "name", scope.name,
                              .next = selection_sink(&seen)};
    stat_rows_each(r, channels_here, "channels", scope, selection_sink(&named));
}

static void answer_list(struct request *r, struct stat_scope scope, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "name");
    each_channel(r, scope, listing_named_sink(&listing));
    listing_finish(&listing, listing.count, listing.total, a);
}

void api_channels_list(struct request *r, struct answer *a)
{
    answer_list(r, (struct stat_scope){0}, a);
}

void api_channels_of_vhost(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) answer_list(r, (struct stat_scope){.vhost = r->captures[0]}, a);
}

void api_channels_of_connection(struct request *r, struct answer *a)
{
    answer_list(r, (struct stat_scope){slice_str(SCOPE_CONNECTION), .name = r->captures[0]}, a);
}

void api_channel_get(struct request *r, struct answer *a)
{
    json_t *found = json_array();
    struct stat_scope scope = {slice_str(FLOW_CHANNEL), .name = r->captures[0]};
    each_channel(r, scope, sink_of_array(found));
    json_t *one = json_array_get(found, 0);
    if (!one) {
        answer_not_found(a);
    } else {
        struct nested_list lists[] = {{r, "consumer_details"}, {r, "publishes"}, {r, "deliveries"}};
        each_consumer(r, scope, nested_list_sink(&lists[0]));
        flows_everywhere(r, scope, (struct nested_list *[]){&lists[1], &lists[2]});
        nested_lists_answer(r, one, lists, sizeof lists / sizeof *lists, a);
    }
    json_decref(found);
}

void consumers_of_queue(struct request *r, struct slice vhost, struct slice name, struct sink sink)
{
    struct buf ids = {0};
    each_consumer(r, client_walk_scope_of_consumers(r->http, vhost, name, &ids), sink);
    buf_close(&ids);
}

static void add_seen_consumers(void *self, json_t *batch)
{
    struct listing *listing = self;
    struct sink sink = listing_named_sink(listing);
    for (size_t i = json_array_size(batch); i-- > 0;) {
        const json_t *queue = json_object_get(json_array_get(batch, i), "queue");
        if (!caller_sees(listing->request, slice_json(json_object_get(queue, "vhost")))) json_array_remove(batch, i);
    }
    sink.add(sink.self, batch);
}

void api_consumers_list(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    struct listing listing;
    if ((vhost.data && !vhost_answer(r, vhost, a)) || !listing_open(&listing, r, a)) return;
    listing_begin(&listing, "channel_details.name,consumer_tag");
    each_consumer(r, (struct stat_scope){.vhost = vhost}, (struct sink){add_seen_consumers, &listing});
    listing_finish(&listing, listing.count, listing.total, a);
}
