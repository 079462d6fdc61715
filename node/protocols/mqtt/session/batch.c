#include "node/protocols/mqtt/session/batch.h"

#include "node/protocols/mqtt/session/copies.h"

enum { BATCH_FILTERS_MAX = 1024 };

void mqtt_batch_begin(struct mqtt_session *s)
{
    mqtt_batch_end(s);
    struct mqtt_batch *b = s->request.batch = mem_zalloc(sizeof *b);
    b->first_result = s->request.kept.size;
    mqtt_subscriptions_index(buf_slice(&s->subscriptions), &b->recorded);
}

void mqtt_batch_end(struct mqtt_session *s)
{
    struct mqtt_batch *b = s->request.batch;
    if (!b) return;
    buf_close(&b->list);
    buf_close(&b->existed);
    map_str_close(&b->recorded);
    map_u64_close(&b->kept_keys);
    mem_free(b);
    s->request.batch = NULL;
}

void mqtt_batch_add(struct mqtt_session *s, const struct mqtt_subscription *sub, bool existed)
{
    mqtt_subscription_put(&s->request.batch->list, sub);
    buf_put_u8(&s->request.batch->existed, existed);
}

bool mqtt_batch_is_full(const struct mqtt_session *s)
{
    return s->request.batch->existed.size >= BATCH_FILTERS_MAX;
}

size_t mqtt_batch_peek(const struct mqtt_batch *b, struct mqtt_subscription *sub)
{
    struct reader r = reader_of(buf_slice(&b->list));
    reader_bytes(&r, b->cursor);
    return mqtt_subscription_next(&r, sub) ? b->list.size - b->cursor - reader_left(&r) : 0;
}

enum mqtt_progress mqtt_batch_record(struct mqtt_session *s, bool adds)
{
    const struct mqtt_consumer *c = mqtt_consumer_of(s, (struct slice){0});
    struct mqtt_subscription sub = {0};
    struct buf list = {0};
    mqtt_flights_record(s);
    mqtt_copies_record(s, false); /* Later, it would bring back a subscription as it was. */
    for (struct reader r = reader_of(buf_slice(&s->request.batch->list)); mqtt_subscription_next(&r, &sub);) {
        mqtt_copies_revise(s, &sub);
        mqtt_subscription_put(&list, &sub);
    }
    struct command_mqtt command = {.op = adds ? MQTT_OP_SUBSCRIBE_MANY : MQTT_OP_UNSUBSCRIBE_MANY,
                                   .queue = c ? c->queue : 0,
                                   .data = buf_slice(&list)};
    mqtt_ask(s, s->group, &command);
    buf_close(&list);
    return MQTT_AGAIN;
}

void mqtt_batch_apply(struct mqtt_session *s, bool adds)
{
    struct mqtt_batch *b = s->request.batch;
    struct buf merged = mqtt_subscriptions_merge(buf_slice(&s->subscriptions), buf_slice(&b->list), adds, NULL);
    map_str_close(&b->recorded);
    buf_close(&s->subscriptions);
    s->subscriptions = merged;
    mqtt_update_prefetch(s);
}
