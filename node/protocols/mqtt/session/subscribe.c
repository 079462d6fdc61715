/* SUBSCRIBE and UNSUBSCRIBE, one filter after the other, and the end of a subscription. */
#include "node/protocols/mqtt/session/session_internal.h"

/* --- Ending a subscription --- */

enum { MARK, STOP, FORGET, FORGOTTEN };

/* The filters `a/b` and `a.b` have the same binding. */
static bool shares_its_binding(const struct mqtt_session *s, struct slice filter, struct slice key)
{
    struct mqtt_subscription other;
    struct mqtt_name space;
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &other);) {
        if (mqtt_filter_is_shared(other.filter) || slice_equal(other.filter, filter)) continue;
        if (slice_equal(mqtt_key_of(s, other.filter, &space), key)) return true;
    }
    return false;
}

/* The topology and a shared queue know nothing of takeovers. The mark therefore comes first: it fails if the session is
 * no longer this connection's, and tells the next connection to finish the job. A BIND after it voids the UNBIND. */
static enum mqtt_progress mark(struct mqtt_session *s, struct mqtt_subscription sub)
{
    const struct queue_record *queue =
        topology_queue(access_topology(&s->principal), access_vhost(&s->principal), buf_slice(&s->queue_name));
    struct buf encoded = {0};
    s->request.bound_queue = queue ? queue->id : 0;
    s->request.binds = queue ? (uint32_t)queue->binds : 0;
    sub.options |= MQTT_OPTION_ENDING;
    mqtt_subscription_put(&encoded, &sub);
    mqtt_ask(s, s->group, &(struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .data = buf_slice(&encoded)});
    buf_close(&encoded);
    return MQTT_AGAIN;
}

/* The binding is the session's own, so removing it needs no permission. A shared one goes with its queue. */
static void stop(struct mqtt_session *s, struct slice filter)
{
    struct mqtt_name space;
    struct slice key = mqtt_key_of(s, filter, &space);
    struct mqtt_consumer *c = mqtt_consumer_of(s, filter);
    mqtt_leave_share(s, filter);
    if (c && c->share.size) {
        uint32_t group = c->group, id = c->id;
        mqtt_consumer_remove(s, c);
        mqtt_flush_settlements(s);
        s->request.awaits_reply = true;
        s->backend->detach(s->backend->self, s->channel, group, id);
    } else if (!mqtt_filter_is_shared(filter) && key.data && s->request.bound_queue &&
               !shares_its_binding(s, filter, key)) {
        struct declare_plan plan = {.action = DECLARE_CHANGE,
                                    .command = {.type = TOPOLOGY_UNBIND,
                                                .vhost = access_vhost(&s->principal),
                                                .name = buf_slice(&s->queue_name),
                                                .source = mqtt_exchange(s),
                                                .routing_key = key,
                                                .queue_id = s->request.bound_queue,
                                                .epoch = s->request.binds,
                                                .connection = s->principal.connection}};
        mqtt_submit(s, &plan);
    }
}

enum mqtt_progress mqtt_remove_subscription(struct mqtt_session *s, struct slice filter)
{
    struct mqtt_request *r = &s->request;
    struct mqtt_subscription sub;
    if (r->stage == MARK) {
        r->result = MQTT_NO_SUBSCRIPTION;
        if (!mqtt_subscription_find(buf_slice(&s->subscriptions), filter, &sub)) return MQTT_DONE;
        r->stage = STOP;
        return mark(s, sub);
    }
    if (r->stage != FORGET && r->reply.code != REPLY_OK)
        return mqtt_fail(s, MQTT_TAKEN_OVER, "another connection has taken over the session");
    if (r->stage == STOP) {
        r->stage = FORGET;
        stop(s, filter);
        return MQTT_AGAIN;
    }
    if (r->stage == FORGET) {
        r->stage = FORGOTTEN;
        return mqtt_ask(s, s->group, &(struct command_mqtt){.op = MQTT_OP_UNSUBSCRIBE, .name = filter});
    }
    mqtt_subscription_remove(&s->subscriptions, filter);
    mqtt_update_prefetch(s);
    r->stage = MARK;
    r->result = MQTT_SUCCESS;
    return MQTT_DONE;
}

void mqtt_check_bindings(struct mqtt_session *s)
{
    const struct topology *t = access_topology(&s->principal);
    struct mqtt_subscription sub;
    struct mqtt_name queue, key;
    if (s->bindings_checked == topology_version(t) || !s->backend->topology_is_fresh(s->backend->self)) return;
    s->bindings_checked = topology_version(t);
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);)
        if (!topology_has_binding(t, access_vhost(&s->principal), mqtt_exchange(s),
                                  mqtt_queue_of(s, sub.filter, &queue), mqtt_key_of(s, sub.filter, &key)))
            mqtt_fail_soon(s, MQTT_ADMINISTRATIVE_ACTION, "the binding of a subscription was removed");
}

/* --- The packets --- */

enum { VALIDATE, AWAIT_PUBLISHES, FILTERS };
enum { VALIDATED_BYTES_PER_STEP = 16 << 10 };

static uint8_t read_filter(const struct mqtt_session *s, const struct mqtt_packet *p, struct reader *r,
                           struct mqtt_subscription *sub)
{
    *sub = (struct mqtt_subscription){.id = s->request.subscription_id};
    return mqtt_decode_filter(r, s->version, &sub->filter, p->type == MQTT_SUBSCRIBE ? &sub->options : NULL);
}

/* A packet that is invalid changes nothing. */
static enum mqtt_progress validate(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_subscription sub;
    struct reader r = reader_of(p->message.payload);
    size_t end = s->request.cursor + VALIDATED_BYTES_PER_STEP;
    reader_bytes(&r, s->request.cursor);
    while (reader_left(&r)) {
        s->request.cursor = p->message.payload.size - reader_left(&r);
        if (s->request.cursor >= end) return MQTT_AGAIN;
        uint8_t reason = read_filter(s, p, &r, &sub);
        if (reason) return mqtt_fail(s, reason, "a topic filter or its options are malformed");
        if (!mqtt_filter_is_valid(sub.filter))
            return mqtt_fail(s, MQTT_INVALID_FILTER, "'%.*s' is not a valid topic filter", SLICE_ARG(sub.filter));
        if (mqtt_filter_is_shared(sub.filter) && (sub.options & MQTT_OPTION_NO_LOCAL))
            return mqtt_fail(s, MQTT_PROTOCOL_ERROR, "a shared subscription cannot have the option No Local");
    }
    s->request.cursor = 0;
    s->request.subscription_id = mqtt_number(&p->message.properties, MQTT_SUBSCRIPTION_ID, 0);
    s->request.step = AWAIT_PUBLISHES;
    return MQTT_AGAIN;
}

/* What the client has published before is routed by the subscriptions that it had then. */
static enum mqtt_progress await_publishes(struct mqtt_session *s, const struct mqtt_packet *p)
{
    if (confirms_outstanding(&s->publisher.confirms)) return MQTT_BLOCKED;
    enum mqtt_progress progress = mqtt_await_order(s, MQTT_DIRECT);
    if (progress != MQTT_DONE) return progress;
    s->request.holds_deliveries = p->type == MQTT_SUBSCRIBE; /* Clients expect SUBACK before the first message. */
    s->request.step = FILTERS;
    return MQTT_AGAIN;
}

static enum mqtt_progress next_filter(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_request *request = &s->request;
    struct reader r = reader_of(p->message.payload);
    struct mqtt_subscription sub;
    reader_bytes(&r, request->cursor);
    read_filter(s, p, &r, &sub);
    /* A message at QoS 2 could not go to another member once one has begun with it. */
    if (mqtt_filter_is_shared(sub.filter) && (sub.options & MQTT_OPTION_QOS) == 2) sub.options--;
    if (s->is_bridge) sub.options |= MQTT_OPTION_RETAIN_AS_PUBLISHED;
    if (s->is_bridge && !mqtt_filter_is_shared(sub.filter)) sub.options |= MQTT_OPTION_NO_LOCAL;
    mqtt_flights_record(s);
    enum mqtt_progress progress =
        p->type == MQTT_SUBSCRIBE ? mqtt_add_subscription(s, &sub) : mqtt_remove_subscription(s, sub.filter);
    if (progress != MQTT_DONE || s->conn.phase != CONN_RUNNING) return progress;
    buf_put_u8(&request->kept, request->result ? request->result : sub.options & MQTT_OPTION_QOS);
    request->cursor = p->message.payload.size - reader_left(&r);
    if (reader_left(&r)) return MQTT_AGAIN;
    size_t start = s->conn.output.size;
    mqtt_put_results(&s->conn.output, s->version, p->type + 1, p->id, buf_slice(&request->kept));
    mqtt_emit(s, start);
    if (request->refusal) mqtt_fail(s, MQTT_NOT_AUTHORIZED, "%s", request->refusal);
    return MQTT_DONE;
}

enum mqtt_progress mqtt_on_filters(struct mqtt_session *s, const struct mqtt_packet *p)
{
    if (s->request.step == VALIDATE) return validate(s, p);
    return s->request.step == AWAIT_PUBLISHES ? await_publishes(s, p) : next_filter(s, p);
}
