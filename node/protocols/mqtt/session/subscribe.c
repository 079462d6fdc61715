/* SUBSCRIBE and UNSUBSCRIBE. Their filters are checked one by one, and then take effect in batches. */
#include "node/protocols/mqtt/session/batch.h"
#include "node/protocols/mqtt/session/copies.h"

enum { VALIDATE, AWAIT_PUBLISHES, COLLECT, RECORDED, ACTIVATE, END, ANSWER };
enum { VALIDATED_BYTES_PER_STEP = 16 << 10, SUBSCRIPTION_OVERHEAD_MAX = 8 /* bytes besides its filter */ };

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

static enum mqtt_progress next_batch(struct mqtt_session *s, const struct mqtt_packet *p)
{
    s->request.step = s->request.cursor < p->message.payload.size ? COLLECT : ANSWER;
    if (s->request.step == COLLECT) mqtt_batch_begin(s);
    return MQTT_AGAIN;
}

/* What the client has published before is routed by the subscriptions that it had then. */
static enum mqtt_progress await_publishes(struct mqtt_session *s, const struct mqtt_packet *p)
{
    if (confirms_outstanding(&s->publisher.confirms)) return MQTT_BLOCKED;
    enum mqtt_progress progress = mqtt_await_order(s, MQTT_DIRECT);
    if (progress != MQTT_DONE) return progress;
    /* Clients expect SUBACK before their first message, but the messages of other subscriptions must not wait. */
    s->request.holds_deliveries = p->type == MQTT_SUBSCRIBE && !s->subscriptions.size;
    return next_batch(s, p);
}

/* Adds a subscription that has passed its checks to the batch. Returns the reason code for SUBACK. */
static uint8_t admit(struct mqtt_session *s, struct mqtt_subscription sub)
{
    struct mqtt_batch *b = s->request.batch;
    bool existed = map_str_get(&b->recorded, sub.filter), is_shared = mqtt_filter_is_shared(sub.filter);
    uint8_t handling = sub.options >> MQTT_RETAIN_HANDLING_SHIFT;
    size_t size = b->list.size;
    /* A message at QoS 2 could not go to another member once one has begun with it. */
    if (is_shared && (sub.options & MQTT_OPTION_QOS) == 2) sub.options--;
    if (s->is_bridge) sub.options |= MQTT_OPTION_RETAIN_AS_PUBLISHED | (is_shared ? 0 : MQTT_OPTION_NO_LOCAL);
    if (!is_shared && (handling == MQTT_RETAINED_ALWAYS || (handling == MQTT_RETAINED_IF_NEW && !existed)))
        sub.options |= MQTT_OPTION_COPYING;
    if (!existed && s->subscriptions.size + b->new_bytes + sub.filter.size + SUBSCRIPTION_OVERHEAD_MAX >
                        MQTT_SUBSCRIPTIONS_BYTES_MAX)
        return MQTT_QUOTA_EXCEEDED;
    mqtt_batch_add(s, &sub, existed);
    if (!existed) b->new_bytes += b->list.size - size;
    b->new_shares += is_shared && !existed;
    return sub.options & MQTT_OPTION_QOS;
}

static enum mqtt_progress collect(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_request *request = &s->request;
    struct reader r = reader_of(p->message.payload);
    struct mqtt_subscription sub;
    reader_bytes(&r, request->cursor);
    read_filter(s, p, &r, &sub);
    if (p->type == MQTT_SUBSCRIBE) {
        enum mqtt_progress progress = mqtt_prepare_subscription(s, &sub);
        if (progress != MQTT_DONE || s->conn.phase != CONN_RUNNING) return progress;
        buf_put_u8(&request->kept, request->result ? request->result : admit(s, sub));
    } else {
        buf_put_u8(&request->kept, mqtt_batch_add_ending(s, sub.filter));
    }
    request->cursor = p->message.payload.size - reader_left(&r);
    if (reader_left(&r) && !mqtt_batch_is_full(s)) return MQTT_AGAIN;
    if (!request->batch->list.size) return next_batch(s, p);
    request->step = p->type == MQTT_SUBSCRIBE ? RECORDED : END;
    return p->type == MQTT_SUBSCRIBE ? mqtt_batch_record(s, true) : MQTT_AGAIN;
}

static enum mqtt_progress recorded(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_request *request = &s->request;
    struct mqtt_subscription sub;
    if (request->reply.code == REPLY_IN_USE) {
        for (size_t i = request->batch->first_result; i < request->kept.size; i++)
            if (request->kept.data[i] < MQTT_ERROR) request->kept.data[i] = MQTT_QUOTA_EXCEEDED;
        return next_batch(s, p);
    }
    if (request->reply.code != REPLY_OK)
        return mqtt_fail(s, MQTT_TAKEN_OVER, "another connection has taken over the session");
    for (struct reader r = reader_of(buf_slice(&request->batch->list)); mqtt_subscription_next(&r, &sub);) {
        if (sub.options & MQTT_OPTION_COPYING) mqtt_copies_add(s, &sub, mqtt_queue_end(s));
        else mqtt_copies_revise(s, &sub); /* The batch may have the filter twice. */
    }
    mqtt_batch_apply(s, true);
    request->step = ACTIVATE;
    return MQTT_AGAIN;
}

static enum mqtt_progress activate(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_batch *b = s->request.batch;
    struct mqtt_subscription sub;
    size_t size = mqtt_batch_peek(b, &sub);
    if (!size) return s->request.bindings ? MQTT_BLOCKED : next_batch(s, p);
    enum mqtt_progress progress = mqtt_activate_subscription(s, &sub, b->existed.data[b->done]);
    if (progress != MQTT_DONE || s->conn.phase != CONN_RUNNING) return progress;
    b->cursor += size;
    b->done++;
    return MQTT_AGAIN;
}

static enum mqtt_progress end(struct mqtt_session *s, const struct mqtt_packet *p)
{
    enum mqtt_progress progress = mqtt_batch_unsubscribe(s);
    return progress == MQTT_DONE && s->conn.phase == CONN_RUNNING ? next_batch(s, p) : progress;
}

static enum mqtt_progress answer(struct mqtt_session *s, const struct mqtt_packet *p)
{
    enum mqtt_progress progress = mqtt_copies_start(s);
    if (progress != MQTT_DONE || s->conn.phase != CONN_RUNNING) return progress;
    size_t start = s->conn.output.size;
    mqtt_put_results(&s->conn.output, s->version, p->type + 1, p->id, buf_slice(&s->request.kept));
    mqtt_emit(s, start);
    if (s->request.refusal) mqtt_fail(s, MQTT_NOT_AUTHORIZED, "%s", s->request.refusal);
    return MQTT_DONE;
}

enum mqtt_progress mqtt_on_filters(struct mqtt_session *s, const struct mqtt_packet *p)
{
    static mqtt_handler *const steps[] = {
        [VALIDATE] = validate, [AWAIT_PUBLISHES] = await_publishes,
        [COLLECT] = collect,   [RECORDED] = recorded,
        [ACTIVATE] = activate, [END] = end,
        [ANSWER] = answer,
    };
    return steps[s->request.step](s, p);
}
