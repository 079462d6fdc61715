/* A link's state as JSON, in the shape of RabbitMQ's /api/shovels and /api/federation-links. */
#include <stdio.h>
#include <time.h>

#include "base/hash.h"
#include "node/access/auth/scopes.h"
#include "node/runtime/link_runner/worker_internal.h"
#include "replication/sys/loop.h"
#include "router/json.h"

static void set_text(json_t *o, const char *key, const char *value)
{
    if (value) json_object_set_new(o, key, json_string(value));
}

static void set_uri(json_t *o, const char *key, const struct client_uri *uri)
{
    struct buf b = {0};
    client_uri_written(&b, uri);
    json_object_set_new(o, key, json_stringn((const char *)b.data, b.size));
    buf_close(&b);
}

static void set_time(json_t *o, uint64_t wall_s)
{
    char text[32];
    time_t t = (time_t)wall_s;
    struct tm tm;
    gmtime_r(&t, &tm);
    strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &tm);
    set_text(o, "timestamp", text);
}

/* A link with a probe takes no messages, so it must not look as if it ran. */
static bool has_stopped_consuming(const struct bridge *l)
{
    return bridge_is_running(l) && undeliverable_has_probe(&l->relay.undeliverable);
}

static void set_reason_for_stop(json_t *o, const char *key, const struct bridge *l)
{
    struct buf text = {0};
    buf_printf(&text,
               "stopped consuming, because the source could discard an undeliverable message at its delivery limit (%s); "
               "let the destination accept it, or remove it from the source and restart the link",
               l->relay.undeliverable.reason);
    json_object_set_new(o, key, json_stringn((const char *)text.data, text.size));
    buf_close(&text);
}

static void shovel_status(json_t *o, const struct worker *w)
{
    const struct plan_item *item = worker_item(w);
    const struct shovel_definition *d = shovel_definition(w->shovel);
    const struct bridge *l = w->bridge;
    bool is_static = item->kind == PLAN_STATIC_SHOVEL;
    if (!is_static) set_text(o, "vhost", item->vhost);
    set_text(o, "name", item->name);
    set_text(o, "type", is_static ? "static" : "dynamic");
    if (has_stopped_consuming(l)) {
        set_text(o, "state", "flow");
        set_reason_for_stop(o, "reason", l);
    } else if (bridge_is_running(l) && l->relay.lacks_route) {
        set_text(o, "state", "unroutable");
        set_text(o, "reason", l->relay.undeliverable.reason);
    } else {
        set_text(o, "state", l->state == BRIDGE_FLOW ? "running" : bridge_state_name(l));
    }
    if (!bridge_is_running(l) && l->reason[0]) set_text(o, "reason", l->reason); /* also during a retry */
    set_uri(o, "src_uri", bridge_uri(l, BRIDGE_SOURCE));
    set_uri(o, "dest_uri", bridge_uri(l, BRIDGE_DEST));
    set_text(o, "src_protocol", d->src_address ? "amqp10" : "amqp091");
    set_text(o, "dest_protocol", d->dest_address ? "amqp10" : "amqp091");
    set_text(o, "src_address", d->src_address);
    set_text(o, "dest_address", d->dest_address);
    set_text(o, "src_queue", d->src_queue);
    set_text(o, "src_exchange", d->src_exchange);
    set_text(o, "src_exchange_key", d->src_exchange_key);
    set_text(o, "src_exchange_queue", shovel_exchange_queue(w->shovel));
    set_text(o, "warning", shovel_warning(w->shovel));
    set_text(o, "dest_queue", d->dest_queue);
    set_text(o, "dest_exchange", d->dest_exchange);
    set_text(o, "dest_exchange_key", d->dest_exchange_key);
    if (d->dest_await_consumer)
        json_object_set_new(o, "awaits_consumer", json_boolean(shovel_awaits_consumer(w->shovel)));
    uint64_t offset;
    if (l->stream.kind == STREAM_CERTAIN && bridge_stream_offset(l, &offset)) json_set_u64(o, "src_offset", offset);
    if (shovel_remaining(w->shovel) == UINT64_MAX) return;
    json_object_set_new(o, "remaining", json_integer((json_int_t)shovel_remaining(w->shovel)));
    json_object_set_new(o, "remaining_unacked", json_integer((json_int_t)relay_pending(&l->relay)));
}

enum { WORKER_ID_SIZE = 9 };

/* The same on every node and after every restart. */
static void put_id(const struct plan_item *item, char id[static WORKER_ID_SIZE])
{
    struct buf key = {0};
    buf_printf(&key, "%u|%s|%s|%s", item->kind, item->vhost, item->name, item->upstream);
    if (*item->entry) buf_printf(&key, "|%s", item->entry);
    snprintf(id, WORKER_ID_SIZE, "%08x", (unsigned)hash_slice(buf_slice(&key)));
    buf_close(&key);
}

/* The link's channel to its own cluster, with the members that RabbitMQ's channels have. It only publishes. */
static json_t *local_channel(const struct worker *w, const char *id)
{
    static const char *const always_zero[] = {"acks_uncommitted",      "consumer_count",
                                              "global_prefetch_count", "messages_unacknowledged",
                                              "messages_uncommitted",  "prefetch_count"};
    const struct bridge *l = w->bridge;
    bool confirms = l->ack_mode == RELAY_ON_CONFIRM;
    char connection[64], name[80];
    snprintf(connection, sizeof connection, "<federation link %s>", id);
    snprintf(name, sizeof name, "%s (%d)", connection, BRIDGE_CHANNEL);
    json_t *stats = json_object(), *o = json_object();
    json_set_u64(stats, "publish", l->relay.forwarded);
    json_set_u64(stats, "confirm", confirms ? l->relay.accepted : 0);
    json_set_u64(stats, "return_unroutable", l->returned);
    json_object_set_new(o, "message_stats", stats);
    json_object_set_new(o, "connection_details", json_pack("{ss}", "name", connection));
    set_text(o, "name", name);
    json_set_u64(o, "number", BRIDGE_CHANNEL);
    set_text(o, "vhost", worker_item(w)->vhost);
    set_text(o, "user", *w->owner ? w->owner : "none");
    set_text(o, "state", l->state == BRIDGE_FLOW ? "flow" : "running");
    json_object_set_new(o, "confirm", json_boolean(confirms));
    json_object_set_new(o, "transactional", json_false());
    json_set_u64(o, "messages_unconfirmed", l->relay.in_flight);
    for (size_t i = 0; i < sizeof always_zero / sizeof always_zero[0]; i++) json_set_u64(o, always_zero[i], 0);
    return o;
}

static void federation_status(json_t *o, const struct worker *w)
{
    const struct plan_item *item = worker_item(w);
    const struct bridge *l = w->bridge;
    const struct federated *f =
        w->queue_link ? queue_link_federated(w->queue_link) : exchange_link_federated(w->exchange_link);
    const char *kind = w->queue_link ? "queue" : "exchange";
    struct slice there = federated_upstream_name(f);
    char id[WORKER_ID_SIZE], upstream_key[32];
    bool running = l->state == BRIDGE_RUNNING || l->state == BRIDGE_FLOW;
    put_id(item, id);
    snprintf(upstream_key, sizeof upstream_key, "upstream_%s", kind);
    set_text(o, kind, item->name);
    json_object_set_new(o, upstream_key, json_stringn((const char *)there.data, there.size));
    set_text(o, "type", kind);
    set_text(o, "vhost", item->vhost);
    set_text(o, "upstream", item->upstream);
    set_text(o, "id", id);
    if (*item->entry) set_text(o, "set_entry", item->entry);
    if (has_stopped_consuming(l)) {
        set_text(o, "status", "error");
        set_reason_for_stop(o, "error", l);
    } else {
        set_text(o, "status", running ? "running" : l->reason[0] ? "error" : "starting");
        if (!running && l->reason[0]) set_text(o, "error", l->reason);
    }
    set_uri(o, "uri", bridge_uri(l, BRIDGE_SOURCE));
    if (running) set_text(o, "local_connection", "amqp://");
    if (running) json_object_set_new(o, "local_channel", local_channel(w, id));
    if (w->queue_link) {
        struct slice tag = queue_link_is_consuming(w->queue_link) ? buf_slice(&l->subscription.tag) : (struct slice){0};
        json_object_set_new(o, "consumer_tag", json_stringn(tag.size ? (const char *)tag.data : "", tag.size));
    }
    if (w->queue_link) json_object_set_new(o, "consuming", json_boolean(queue_link_is_consuming(w->queue_link)));
    if (w->exchange_link) set_text(o, "resource_cleanup_mode", upstream_cleans_up(&f->upstream) ? "default" : "never");
    if (w->exchange_link)
        json_object_set_new(o, "bindings", json_integer((json_int_t)exchange_link_binding_count(w->exchange_link)));
}

static json_t *cleanup_status(const struct worker *w)
{
    const struct plan_item *item = worker_item(w);
    json_t *task = json_of(slice_str(item->text), NULL);
    json_t *o = json_object();
    struct buf reason = {0};
    uint32_t messages;
    set_text(o, "cleanup", plan_kind_word(item));
    if (item->kind != PLAN_STATIC_SHOVEL) set_text(o, "vhost", item->vhost);
    set_text(o, "name", item->name);
    if (*item->upstream) set_text(o, "upstream", item->upstream);
    set_uri(o, "uri", bridge_uri(w->bridge, BRIDGE_SOURCE));
    json_object_set(o, "queue", json_object_get(task, "queue"));
    json_object_set_new(o, "messages", cleanup_messages(w->cleanup, &messages) ? json_integer(messages) : json_null());
    json_object_set_new(o, "is_unused", json_boolean(cleanup_is_unused(w->cleanup)));
    cleanup_put_reason(w->cleanup, &reason);
    buf_put_u8(&reason, 0);
    set_text(o, "reason", (const char *)reason.data);
    buf_close(&reason);
    json_decref(task);
    return o;
}

json_t *worker_status(const struct worker *w)
{
    if (w->cleanup) return cleanup_status(w);
    const struct bridge *l = w->bridge;
    uint64_t now_ms = loop_now_ms(w->host->loop);
    json_t *o = json_object();
    if (w->shovel) shovel_status(o, w);
    else federation_status(o, w);
    if (*w->owner) set_text(o, "owner", w->owner);
    struct slice user, grant;
    if (scopes_split_owner(slice_str(w->owner), &user, &grant) && grant.size)
        set_text(o, "owner_note", "the link keeps the scopes of its owner's token until it is deleted or set again");
    set_time(o, w->since_wall_s);
    set_text(o, "blocked_status", l->state == BRIDGE_FLOW ? "flow" : "running");
    json_object_set_new(o, "lag_seconds", json_real((double)bridge_lag_ms(l, now_ms) / 1000));
    if (bridge_lag_is_known(l)) json_set_u64(o, "lag_messages", bridge_lag_messages(l));
    else json_object_set_new(o, "lag_messages", worker_is_done(w) ? json_integer(0) : json_null());
    if (l->looked_ms) json_object_set_new(o, "lag_age_seconds", json_real((double)(now_ms - l->looked_ms) / 1000));
    json_set_u64(o, "forwarded", l->relay.forwarded);
    json_set_u64(o, "pending", relay_pending(&l->relay));
    if (l->subscription.state != SUBSCRIPTION_NONE) json_set_u64(o, "prefetch_count", l->subscription.prefetch);
    json_set_u64(o, "undeliverable", l->relay.undeliverable.count);
    json_set_u64(o, "parked", l->relay.undeliverable.parked);
    if (l->relay.undeliverable.count || l->relay.undeliverable.parked)
        set_text(o, "undeliverable_reason", l->relay.undeliverable.reason);
    return o;
}
