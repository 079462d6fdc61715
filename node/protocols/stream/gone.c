/* Streams that are deleted: whoever published to them or read them hears of it once, and is forgotten. */
#include "node/protocols/stream/session_internal.h"

static void tell(struct stream_session *s, const struct stream_target *t)
{
    stream_send(s, &(struct stream_frame){.key = STREAM_METADATA_UPDATE,
                                          .code = STREAM_NOT_AVAILABLE,
                                          .stream = slice_of(t->name, t->name_size)});
}

/* The answer to its Subscribe was given. */
static bool is_subscribed(const struct stream_subscription *u)
{
    return u->reader.has_begun || u->turn > TURN_JOINING;
}

/* All that the connection has of this stream. */
static void forget(struct stream_session *s, const struct stream_target *gone)
{
    const struct stream_target t = *gone;
    for (unsigned i = 0; i < STREAM_IDS; i++) {
        struct stream_publisher *p = s->publishers[i];
        struct stream_subscription *u = s->subscriptions[i];
        if (p && p->to.queue == t.queue) {
            s->publishers[i] = NULL;
            mem_free(p);
        }
        if (u && u->from.queue == t.queue && is_subscribed(u)) {
            u->deleted = true;
            stream_end_subscription(s, (uint8_t)i);
        }
    }
    stream_confirms_flush(s);
    tell(s, &t);
}

void stream_revoke(struct stream_session *s, const struct stream_target *stream)
{
    const struct stream_target t = *stream; /* `stream` belongs to a publisher or subscription that is freed. */
    for (unsigned i = 0; i < STREAM_IDS; i++)
        if (s->subscriptions[i] && s->subscriptions[i]->from.queue == t.queue) stream_end_subscription(s, (uint8_t)i);
    forget(s, &t);
}

static bool is_deleted(const struct topology *t, const struct stream_target *stream)
{
    return !topology_queue_by_id(t, stream->queue) && stream->queue <= topology_last_queue_id(t);
}

void stream_report_deletions(struct stream_session *s)
{
    const struct topology *t = access_topology(&s->principal);
    /* A client that deletes a stream gets the response first, as from RabbitMQ. A consumer that is being
     * activated must get the broker's reply, or the connection would wait for it. Both call this function again. */
    if (s->question.key == STREAM_DELETE || s->question.key == STREAM_CONSUMER_UPDATE || s->super_stream.step) return;
    for (unsigned i = 0; i < STREAM_IDS && s->conn.phase == CONN_RUNNING; i++) {
        const struct stream_publisher *p = s->publishers[i];
        if (p && is_deleted(t, &p->to)) forget(s, &p->to);
        const struct stream_subscription *u = s->subscriptions[i];
        if (u && is_subscribed(u) && (u->deleted || is_deleted(t, &u->from))) forget(s, &u->from);
    }
}

void stream_reader_cancelled(struct stream_session *s, uint32_t reader)
{
    struct stream_subscription *u = reader && reader <= STREAM_IDS ? s->subscriptions[reader - 1] : NULL;
    if (!u) return;
    u->deleted = true;
    stream_report_deletions(s);
}
