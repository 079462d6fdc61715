/* /api/stream/connections, publishers and consumers: clients of the stream protocol, as RabbitMQ's plugin lists them. */
#include "node/http/api/streams.h"

#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/queue_json.h"
#include "node/http/api/selection.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/http/state/ends.h"
#include "node/http/stats/client_walk.h"
#include "node/protocols/stream/listing.h"

/* --- on the shards' threads --- */

/* NULL: the log is gone, or not wanted. */
static json_t *row_of(const struct client_rows *w, uint64_t id)
{
    struct shard *s = w->shard;
    const struct shard_connection_info *c = &w->connection;
    if (!client_rows_want_queue(w, id)) return NULL;
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), id);
    if (!q) return NULL;
    json_t *o = json_object(), *queue = json_object(), *connection = json_object();
    json_put(queue, "name", json_slice(q->name));
    json_put(queue, "vhost", json_slice(q->vhost));
    connection_put_ends(connection, c->session.peer);
    json_object_del(connection, "host");
    json_object_del(connection, "port");
    json_put(connection, "name", json_string(c->session.peer));
    json_put(connection, "user", json_slice(c->session.user));
    json_put(connection, "node", json_string(shard_settings(s)->name));
    json_put(o, "queue", queue);
    json_put(o, "connection_details", connection);
    return o;
}

/* A connection has 256 of them at most, so a slice may be that much longer. */
static bool list_publishers(struct client_rows *w)
{
    struct stream_publisher_info i;
    for (size_t cursor = 0; stream_next_publisher(w->connection.handle, &cursor, &i);) {
        json_t *o = row_of(w, i.queue);
        if (!o) continue;
        json_put(o, "publisher_id", json_integer(i.id));
        json_put(o, "reference", json_slice(i.reference));
        json_put(o, "published", json_number(i.published));
        json_put(o, "confirmed", json_number(i.confirmed));
        json_put(o, "errored", json_number(i.errored));
        json_array_append_new(w->rows, o);
    }
    return true;
}

static bool list_readers(struct client_rows *w)
{
    struct stream_reader_info i;
    for (size_t cursor = 0; stream_next_reader(w->connection.handle, &cursor, &i);) {
        json_t *o = row_of(w, i.queue);
        if (!o) continue;
        json_put(o, "subscription_id", json_integer(i.id));
        json_put(o, "credits", json_number(i.credit));
        json_put(o, "consumed", json_number(i.consumed));
        json_put(o, "active", json_boolean(!i.waits));
        json_put(o, "activity_status", json_string(i.waits ? "waiting" : i.in_team ? "single_active" : "up"));
        json_put(o, "properties", json_table(i.properties));
        json_put(o, LOG_ID, json_number(i.queue));
        json_put(o, LOG_PLACE, json_number(i.next));
        json_array_append_new(w->rows, o);
    }
    return true;
}

static bool has_reader(const struct session *session, uint64_t queue)
{
    struct stream_reader_info i;
    for (size_t cursor = 0; stream_next_reader(session, &cursor, &i);)
        if (i.queue == queue) return true;
    return false;
}

static bool has_publisher(const struct session *session, uint64_t queue)
{
    struct stream_publisher_info i;
    for (size_t cursor = 0; stream_next_publisher(session, &cursor, &i);)
        if (i.queue == queue) return true;
    return false;
}

void stream_readers_here(const struct stat_query *query, struct sink sink)
{
    client_walk_list(query, list_readers, has_reader, sink);
}

void stream_publishers_here(const struct stat_query *query, struct sink sink)
{
    client_walk_list(query, list_publishers, has_publisher, sink);
}

static void add_as_consumers(void *self, json_t *all)
{
    const struct sink *next = self;
    static const char *const gone[] = {"subscription_id", "credits", "consumed", "properties", "connection_details"};
    char tag[32];
    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *o = json_array_get(all, i), *channel = json_object_get(o, "connection_details");
        snprintf(tag, sizeof tag, "stream.subid-%d", (int)json_integer_value(json_object_get(o, "subscription_id")));
        json_object_set(channel, "connection_name", json_object_get(channel, "name"));
        json_put(channel, "name", json_string(""));
        json_put(channel, "number", json_integer(0));
        json_object_set(o, "channel_details", channel);
        json_object_set(o, "arguments", json_object_get(o, "properties"));
        json_put(o, "consumer_tag", json_string(tag));
        json_put(o, "ack_required", json_false());
        json_put(o, "exclusive", json_false());
        json_put(o, "prefetch_count", json_integer(0));
        json_put(o, "consumer_timeout", json_integer(0));
        for (size_t k = 0; k < sizeof gone / sizeof *gone; k++) json_object_del(o, gone[k]);
    }
    next->add(next->self, all);
}

void stream_consumers_here(const struct stat_query *query, struct sink sink)
{
    stream_readers_here(query, (struct sink){add_as_consumers, &sink});
}

/* --- connections --- */

/* Of the vhost and name in the path; new; NULL: there is none. */
static json_t *find_connection(struct request *r)
{
    json_t *all = json_array();
    json_array_append_new(all, connection_find(r, r->captures[1])); /* NULL is not appended. */
    listing_keep(listing_keep(all, NULL, "vhost", r->captures[0]), NULL, "protocol", slice_str("stream"));
    json_t *first = json_incref(json_array_get(all, 0));
    json_decref(all);
    return first;
}

void api_stream_connections_list(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    if (vhost.data && !vhost_answer(r, vhost, a)) return;
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "vhost,name");
    struct selection in_vhost = {NULL, "vhost", vhost, .next = listing_named_sink(&listing)};
    connections_each_seen(r, "protocol", slice_str("stream"), selection_sink(&in_vhost));
    listing_finish(&listing, listing.count, listing.total, a);
}

void api_stream_connection_get(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find_connection, a);
    if (found) answer_json(a, columns_of(found, request_query(r, "columns")));
    json_decref(found);
}

void api_stream_connection_delete(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find_connection, a);
    if (!found) return;
    if (connection_close_anywhere(r, found, a)) answer_done(a, false);
    json_decref(found);
}

/* --- publishers and consumers --- */

struct client_kind {
    stat_source *list_here;
    const char *question, *order;
};

static const struct client_kind publishers = {stream_publishers_here, "stream publishers",
                                              "connection_details.name,publisher_id"};
static const struct client_kind consumers = {stream_readers_here, "stream readers",
                                             "connection_details.name,subscription_id"};

static json_t *keep_seen(struct request *r, json_t *rows)
{
    for (size_t i = json_array_size(rows); i-- > 0;)
        if (!caller_sees(r, slice_json(json_object_get(json_object_get(json_array_get(rows, i), "queue"), "vhost"))))
            json_array_remove(rows, i);
    return rows;
}

/* Lists those in the path's vhost. Unless `object` is NULL, that member must have the name in the path. */
static void answer_rows(struct request *r, const struct client_kind *kind, const char *object, struct answer *a)
{
    struct listing l;
    if (!listing_open(&l, r, a)) return;
    listing_begin(&l, kind->order);
    struct lag_search lags = {r, listing_prepared_sink(&l, keep_seen)};
    struct selection in_vhost = {"queue", "vhost", r->captures[0], .next = lag_sink(&lags)};
    struct selection named = {object, "name", r->captures[1], .next = selection_sink(&in_vhost)};
    struct sink sink = selection_sink(object ? &named : &in_vhost);
    struct stat_scope scope = {.vhost = r->captures[0], .name = r->captures[1]};
    if (object) scope.kind = slice_str(strcmp(object, "queue") ? SCOPE_CONNECTION : FLOW_QUEUE);
    stat_rows_each(r, kind->list_here, kind->question, scope, sink);
    lag_search_finish(&lags);
    listing_finish(&l, l.count, l.count, a);
}

void api_stream_publishers_list(struct request *r, struct answer *a)
{
    if (!r->captures[0].data || vhost_answer(r, r->captures[0], a)) answer_rows(r, &publishers, NULL, a);
}

void api_stream_publishers_of_stream(struct request *r, struct answer *a)
{
    if (queue_answer(r, a)) answer_rows(r, &publishers, "queue", a);
}

void api_stream_consumers_list(struct request *r, struct answer *a)
{
    if (!r->captures[0].data || vhost_answer(r, r->captures[0], a)) answer_rows(r, &consumers, NULL, a);
}

/* Of one connection. */
static void answer_own(struct request *r, const struct client_kind *kind, struct answer *a)
{
    json_t *found = find_or_answer(r, find_connection, a);
    if (found) answer_rows(r, kind, "connection_details", a);
    json_decref(found);
}

void api_stream_connection_publishers(struct request *r, struct answer *a)
{
    answer_own(r, &publishers, a);
}

void api_stream_connection_consumers(struct request *r, struct answer *a)
{
    answer_own(r, &consumers, a);
}
