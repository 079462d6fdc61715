/* Ends subscriptions, for UNSUBSCRIBE or for a session that is resumed. */
#include "base/hash.h"
#include "node/protocols/mqtt/session/batch.h"

enum { MARK, MARKED, STOP, FORGOTTEN };

uint8_t mqtt_batch_add_ending(struct mqtt_session *s, struct slice filter)
{
    const uint8_t *at = map_str_remove(&s->request.batch->recorded, filter);
    struct mqtt_subscription sub;
    if (!at) return MQTT_NO_SUBSCRIPTION;
    struct reader r = reader_of(slice_of(at, s->subscriptions.size - (size_t)(at - s->subscriptions.data)));
    CHECK(mqtt_subscription_next(&r, &sub));
    sub.options = (sub.options & ~MQTT_OPTION_COPYING) | MQTT_OPTION_ENDING;
    mqtt_batch_add(s, &sub, true);
    return MQTT_SUCCESS;
}

/* The topology and a shared queue know nothing of takeovers. The mark therefore comes first: it fails if the session is
 * no longer this connection's, and tells the next connection to finish the job. A BIND after it voids the UNBIND. */
static enum mqtt_progress mark(struct mqtt_session *s)
{
    if (s->request.bindings) return MQTT_BLOCKED;
    const struct queue_record *queue = access_find_queue(&s->principal, buf_slice(&s->queue_name));
    s->request.batch->bound_queue = queue ? queue->id : 0;
    s->request.batch->binds = queue ? (uint32_t)queue->binds : 0;
    s->request.stage = MARKED;
    return mqtt_batch_record(s, true);
}

/* The filters `a/b` and `a.b` have the same binding. */
static void note_kept_keys(struct mqtt_session *s)
{
    struct mqtt_batch *b = s->request.batch;
    struct mqtt_name space;
    struct slice filter;
    for (size_t at = 0; map_str_next(&b->recorded, &at, &filter);)
        if (!mqtt_filter_is_shared(filter)) map_u64_set(&b->kept_keys, hash_slice(mqtt_key_of(s, filter, &space)), b);
}

/* The binding is the session's own, so removing it needs no permission. A shared one goes with its queue. */
static void stop(struct mqtt_session *s, struct slice filter)
{
    const struct mqtt_batch *b = s->request.batch;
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
    } else if (!mqtt_filter_is_shared(filter) && key.data && b->bound_queue &&
               !map_u64_get(&b->kept_keys, hash_slice(key))) {
        mqtt_change_binding(s, &(struct topology_command){.type = TOPOLOGY_UNBIND,
                                                          .vhost = access_vhost(&s->principal),
                                                          .name = buf_slice(&s->queue_name),
                                                          .source = mqtt_exchange(s),
                                                          .routing_key = key,
                                                          .queue_id = b->bound_queue,
                                                          .epoch = b->binds,
                                                          .connection = s->principal.connection});
    }
}

static enum mqtt_progress stop_next(struct mqtt_session *s)
{
    struct mqtt_subscription sub;
    size_t size = mqtt_batch_peek(s->request.batch, &sub);
    if (size) {
        s->request.batch->cursor += size;
        stop(s, sub.filter);
        return MQTT_AGAIN;
    }
    if (s->request.bindings) return MQTT_BLOCKED;
    s->request.stage = FORGOTTEN;
    return mqtt_batch_record(s, false);
}

enum mqtt_progress mqtt_batch_unsubscribe(struct mqtt_session *s)
{
    struct mqtt_request *r = &s->request;
    if (r->stage == MARK) return mark(s);
    if (r->stage == STOP) return stop_next(s);
    if (r->reply.code != REPLY_OK)
        return mqtt_fail(s, MQTT_TAKEN_OVER, "another connection has taken over the session");
    if (r->stage == MARKED) {
        note_kept_keys(s);
        r->stage = STOP;
        return MQTT_AGAIN;
    }
    mqtt_batch_apply(s, false);
    r->stage = MARK;
    return MQTT_DONE;
}
