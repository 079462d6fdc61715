/* The queues behind the subscriptions, and the connection's consumers of them. */
#include "node/protocols/mqtt/session/session_internal.h"

struct slice mqtt_queue_of(const struct mqtt_session *s, struct slice filter, struct mqtt_name *space)
{
    return mqtt_filter_is_shared(filter) ? mqtt_share_queue_name(filter, space) : buf_slice(&s->queue_name);
}

struct slice mqtt_key_of(const struct mqtt_session *s, struct slice filter, struct mqtt_name *space)
{
    return mqtt_topic_to_key(mqtt_filter_pattern(filter), s->settings->key_style, space);
}

struct mqtt_consumer *mqtt_consumer_of(const struct mqtt_session *s, struct slice filter)
{
    struct slice share = mqtt_filter_is_shared(filter) ? filter : (struct slice){0};
    for (size_t i = 0; i < s->consumer_count; i++)
        if (slice_equal(buf_slice(&s->consumers[i].share), share)) return &s->consumers[i];
    return NULL;
}

struct mqtt_consumer *mqtt_consumer_by_id(const struct mqtt_session *s, uint32_t id)
{
    for (size_t i = 0; i < s->consumer_count; i++)
        if (s->consumers[i].id == id) return &s->consumers[i];
    return NULL;
}

/* A delivery that a connection holds without sending it looks like a repeat if the connection breaks. So the queues
 * deliver no more than the client's window, unless the window does not apply. */
void mqtt_update_prefetch(struct mqtt_session *s)
{
    struct mqtt_subscription sub;
    struct reader r = reader_of(buf_slice(&s->subscriptions));
    bool has_acks = false;
    mqtt_flights_record(s); /* More may have been sent while the change was being committed. */
    while (!has_acks && mqtt_subscription_next(&r, &sub)) has_acks = sub.options & MQTT_OPTION_QOS;
    uint32_t limit = has_acks || s->sending.window > MQTT_QOS_0_PREFETCH ? s->sending.window : MQTT_QOS_0_PREFETCH;
    if (limit != s->deliveries.limit && s->consumer_count) deliveries_set_limit(&s->deliveries, limit);
}

void mqtt_keep_share(struct mqtt_session *s, const struct mqtt_consumer *c, uint32_t expiry_s)
{
    struct command_mqtt command = {.op = MQTT_OP_SHARE,
                                   .queue = c->queue,
                                   .number = s->client_hash,
                                   .generation = s->generation,
                                   .expiry_s = expiry_s};
    if (c->share.size) s->backend->mqtt(s->backend->self, s->channel, c->group, &command, 0);
}

void mqtt_leave_share(struct mqtt_session *s, struct slice filter)
{
    struct mqtt_name space;
    struct slice name = mqtt_queue_of(s, filter, &space);
    if (!mqtt_filter_is_shared(filter) || !name.data) return;
    const struct queue_record *q = access_find_queue(&s->principal, name);
    if (!q) return;
    struct command_mqtt command = {MQTT_OP_SHARE, MQTT_LEAVES, .queue = q->id, .number = s->client_hash,
                                   .generation = s->generation};
    s->backend->mqtt(s->backend->self, s->channel, q->group, &command, 0);
}

void mqtt_consumer_attach(struct mqtt_session *s, struct slice filter, const struct queue_record *queue)
{
    bool is_shared = mqtt_filter_is_shared(filter);
    s->consumers = mem_realloc(s->consumers, (s->consumer_count + 1) * sizeof *s->consumers);
    struct mqtt_consumer *c = &s->consumers[s->consumer_count++];
    *c = (struct mqtt_consumer){.id = ++s->last_consumer,
                                .group = queue->group,
                                .queue = queue->id,
                                .counts = counts_number(&s->counts, queue->id)};
    if (is_shared) buf_set(&c->share, filter);
    struct command_attach command = {.queue = c->queue,
                                     .consumer = c->id,
                                     .flags = ATTACH_TIME_LEFT | (is_shared ? 0 : ATTACH_MQTT_SESSION),
                                     .tag = s->principal.client_id};
    mqtt_update_prefetch(s);
    mqtt_keep_share(s, c, s->expiry_s);
    s->request.awaits_reply = true;
    deliveries_attach(&s->deliveries, c->group, command, &(struct consumer_arguments){0});
}

void mqtt_consumer_remove(struct mqtt_session *s, struct mqtt_consumer *c)
{
    buf_close(&c->share);
    *c = s->consumers[--s->consumer_count];
    if (s->consumer_count) return;
    mem_free(s->consumers);
    s->consumers = NULL;
}

/* MQTT cannot tell a client that a subscription has ended, but the next CONNECT restores it. */
void mqtt_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                             uint64_t timeout_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    const struct mqtt_consumer *c = mqtt_consumer_by_id(s, id);
    if (channel != MQTT_CHANNEL) return;
    if (id == MQTT_TAKEOVER_CONSUMER)
        mqtt_fail_soon(s, MQTT_TAKEN_OVER, "another connection has taken over the session");
    if (!c || c->group != group) return;
    if (timeout_ms) mqtt_fail_soon(s, MQTT_ERROR, "a message was not acknowledged within the consumer timeout");
    else mqtt_fail_soon(s, MQTT_ADMINISTRATIVE_ACTION, "the queue of a subscription was deleted");
}

void mqtt_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg)
{
    const struct mqtt_session *s = mqtt_of(session);
    for (size_t i = 0; i < s->consumer_count; i++) {
        const struct mqtt_consumer *c = &s->consumers[i];
        if (c->attached && gone(arg, c->group, c->queue))
            mqtt_consumer_cancelled(session, MQTT_CHANNEL, c->group, c->id, 0);
    }
}
