/* /api/connections */
#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/erlang_fields.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/selection.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/ends.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/client_walk.h"
#include "node/http/stats/stats.h"
#include "node/protocols/amqp10/session/connection.h"

json_t *json_string_or_null(const char *text)
{
    return text ? json_slice(slice_str(text)) : json_null();
}

static json_t *slice_or_null(struct slice text)
{
    return text.size ? json_slice(text) : json_null();
}

static void put_tls(json_t *o, const struct session_tls *tls)
{
    static const struct session_tls none;
    json_put(o, "ssl", json_boolean(tls));
    if (!tls) tls = &none;
    json_put(o, "ssl_protocol", json_string_or_null(tls->protocol));
    json_put(o, "ssl_key_exchange", json_string_or_null(tls->key_exchange));
    json_put(o, "ssl_cipher", json_string_or_null(tls->cipher));
    json_put(o, "ssl_hash", json_string_or_null(tls->hash));
    json_put(o, "peer_cert_subject", slice_or_null(tls->subject));
    json_put(o, "peer_cert_issuer", slice_or_null(tls->issuer));
    json_put(o, "peer_cert_validity", slice_or_null(tls->validity));
}

static json_t *connection_json(struct shard *s, const struct shard_connection_info *i)
{
    json_t *o = json_object();
    json_put(o, "name", json_string(i->session.peer));
    json_put(o, "user_provided_name", json_slice(i->session.connection_name));
    json_put(o, "node", json_string(shard_settings(s)->name));
    json_put(o, "shard", json_integer(shard_id(s)));
    json_put(o, "vhost", json_slice(i->session.vhost));
    json_put(o, "user", json_slice(i->session.user));
    if (i->session.realm) json_put(o, "auth_backend", json_string(i->session.realm));
    json_put(o, "user_who_performed_action", json_slice(i->session.user));
    json_put(o, "state", json_string(!i->session.open ? "starting" : i->session.blocked ? "blocked" : "running"));
    json_put(o, "protocol", json_string(i->session.protocol ? i->session.protocol : "AMQP 0-9-1"));
    json_put(o, "auth_mechanism", json_slice(i->session.mechanism));
    json_put(o, "channels", json_integer(i->session.channels));
    json_put(o, "channel_max", json_integer(i->session.channel_max));
    json_put(o, "frame_max", json_integer(i->session.frame_max));
    json_put(o, "timeout", json_integer(i->session.heartbeat_s));
    json_put(o, "connected_at", json_number(i->connected_at_ms));
    json_put(o, "recv_oct", json_number(i->bytes_in));
    json_put(o, "send_oct", json_number(i->bytes_out));
    json_put(o, "recv_cnt", json_number(i->session.received_frames));
    json_put(o, "send_cnt", json_number(i->session.sent_frames));
    json_put(o, "send_pend", json_integer(0));
    json_put(o, "client_properties", json_table(i->session.client_properties));
    json_put(o, "type", json_string("network"));
    struct slice container = amqp10_connection_container(i->handle);
    if (container.data) json_put(o, "container_id", json_slice(container));
    connection_put_ends(o, i->session.peer);
    put_tls(o, i->session.tls);
    return o;
}

static bool list_connection(struct client_rows *c)
{
    json_array_append_new(c->rows, connection_json(c->shard, &c->connection));
    return true;
}

static void put_rates(struct http *h, const struct view *v, json_t *o)
{
    char key[160];
    snprintf(key, sizeof key, "connection %s", json_string_value(json_object_get(o, "name")));
    sampler_details(h->sampler, key, v, RANGE_DATA_RATES, o);
    erlang_fields_put_process(o, v);
}

struct rating {
    const struct stat_query *query;
    struct sink next;
};

static void add_with_rates(void *self, json_t *batch)
{
    const struct rating *rating = self;
    for (size_t i = 0; i < json_array_size(batch); i++) put_rates(rating->query->http, rating->query->view, json_array_get(batch, i));
    rating->next.add(rating->next.self, batch);
}

void connections_here(const struct stat_query *query, struct sink sink)
{
    client_walk_list(query, list_connection, NULL, (struct sink){add_with_rates, &(struct rating){query, sink}});
}

void connections_each_seen(struct request *r, const char *member, struct slice text, struct sink sink)
{
    struct selection seen = {NULL, member, text, r, sink};
    struct stat_scope scope = {0};
    if (member && !strcmp(member, "user")) scope = (struct stat_scope){slice_str(SCOPE_USER), .name = text};
    if (member && !strcmp(member, "vhost")) scope.vhost = text;
    stat_rows_each(r, connections_here, "connections", scope, selection_sink(&seen));
}

json_t *connection_find(struct request *r, struct slice name)
{
    if (!name.size) return NULL;
    json_t *found = json_array();
    struct selection seen = {NULL, "name", name, r, sink_of_array(found)};
    struct stat_query query = {r->http, r, &r->view, {slice_str(SCOPE_CONNECTION), .name = name}};
    connections_here(&query, selection_sink(&seen));
    if (!json_array_size(found)) stat_rows_of_peers(r, "connections", query.scope, selection_sink(&seen));
    json_t *first = json_incref(json_array_get(found, 0));
    json_decref(found);
    return first;
}

static void answer_list(struct request *r, const char *member, struct slice text, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "vhost,name");
    connections_each_seen(r, member, text, listing_named_sink(&listing));
    listing_finish(&listing, listing.count, listing.total, a);
}

void api_connections_list(struct request *r, struct answer *a)
{
    answer_list(r, NULL, (struct slice){0}, a);
}

void api_connections_of_vhost(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) answer_list(r, "vhost", r->captures[0], a);
}

void api_connections_of_user(struct request *r, struct answer *a)
{
    answer_list(r, "user", r->captures[0], a);
}

/* Returns NULL after it has answered. */
static json_t *find(struct request *r, struct answer *a)
{
    json_t *found = connection_find(r, r->captures[0]);
    if (!found && r->silent_nodes)
        answer_error(a, 503, "service_unavailable", "a node that may have this connection did not respond; try again");
    else if (!found) answer_not_found(a);
    return found;
}

void api_connection_get(struct request *r, struct answer *a)
{
    json_t *found = find(r, a);
    if (found) answer_json(a, columns_of(found, request_query(r, "columns")));
    json_decref(found);
}

void api_connection_sessions(struct request *r, struct answer *a)
{
    json_t *found = find(r, a);
    struct buf question = {0};
    buf_printf(&question, "sessions\n%.*s%c", (int)r->captures[0].size, (const char *)r->captures[0].data, 0);
    if (found) answer_json(a, peers_list(r->http->peers, sessions_here(r->http, r->captures[0]), (char *)question.data));
    buf_close(&question);
    json_decref(found);
}

/* --- closing --- */

struct close_call {
    struct slice name, reason;
    bool closed;
};

static void close_one(struct shard *s, void *arg)
{
    struct close_call *c = arg;
    if (!c->closed) c->closed = shard_close_connection(s, c->name, c->reason);
}

bool connection_close_here(struct http *h, struct slice name, struct slice reason)
{
    struct close_call c = {name, reason, false};
    each_shard(h, close_one, &c);
    return c.closed;
}

static void close_by_name(struct request *r, struct slice name)
{
    const char *given = request_header(r, "X-Reason");
    const char *reason = given && *given ? given : "Closed via management plugin";
    if (connection_close_here(r->http, name, slice_str(reason))) return;
    struct buf question = {0};
    buf_printf(&question, "close\n%.*s\n%s", (int)name.size, (const char *)name.data, reason);
    buf_put_u8(&question, 0);
    json_decref(peers_ask(r->http->peers, (const char *)question.data));
    buf_close(&question);
}

bool connection_close_anywhere(struct request *r, const json_t *connection, struct answer *a)
{
    if (!caller_has(r, TAG_ADMINISTRATOR) && !caller_owns(r, connection)) {
        answer_error(a, 401, "not_authorised", "Only an administrator can close another user's connection");
        return false;
    }
    close_by_name(r, slice_json(json_object_get(connection, "name")));
    return true;
}

void api_connection_delete(struct request *r, struct answer *a)
{
    json_t *found = find(r, a);
    if (found && connection_close_anywhere(r, found, a)) answer_done(a, false);
    json_decref(found);
}

static void keep_identities(void *self, json_t *batch)
{
    for (size_t i = 0; i < json_array_size(batch); i++)
        json_array_append_new(self, columns_of(json_array_get(batch, i), "name,user,auth_backend"));
    json_decref(batch);
}

void api_connections_of_user_delete(struct request *r, struct answer *a)
{
    json_t *found = json_array();
    connections_each_seen(r, "user", r->captures[0], (struct sink){keep_identities, found});
    bool allowed = true;
    for (size_t i = 0; allowed && i < json_array_size(found); i++)
        allowed = connection_close_anywhere(r, json_array_get(found, i), a);
    json_decref(found);
    if (allowed && r->silent_nodes)
        answer_error(a, 503, "service_unavailable", "a node did not respond, so its connections are still open; try again");
    else if (allowed) answer_done(a, false);
}
