#include "node/sites/links/bridge/subscription.h"

#include "base/check.h"

enum {
    FILL_MS = 100, /* besides two round trips; a consumer that is not full by then has no backlog */
    TAG_SUFFIX_MAX = 11,
};

void subscription_close(struct subscription *s)
{
    buf_close(&s->queue);
    buf_close(&s->wanted_tag);
    buf_close(&s->arguments);
    buf_close(&s->tag);
    *s = (struct subscription){0};
}

void subscription_want(struct subscription *s, const struct bridge_consumer *consumer, bool no_ack)
{
    s->unwanted = false;
    if (s->state > SUBSCRIPTION_WANTED) return;
    s->state = SUBSCRIPTION_WANTED;
    s->no_ack = no_ack;
    s->adaptive = consumer->adaptive && !no_ack;
    s->prefetch = s->next_prefetch = no_ack ? 0 : consumer->prefetch;
    buf_set(&s->queue, consumer->queue);
    buf_set(&s->wanted_tag, consumer->tag);
    buf_set(&s->arguments, consumer->arguments);
}

static void send_cancel(struct subscription *s, struct client *source, uint16_t channel, uint64_t token)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_CANCEL);
    m.basic_cancel.consumer_tag = buf_slice(&s->tag);
    client_send(source, channel, &m, token);
    s->cancels += token == SUBSCRIPTION_CANCEL_TOKEN;
}

void subscription_cancel(struct subscription *s, struct client *source, uint16_t channel)
{
    s->unwanted = s->state == SUBSCRIPTION_STARTING || s->state == SUBSCRIPTION_STOPPING;
    if (s->unwanted) return;
    if (s->state >= SUBSCRIPTION_ACTIVE) send_cancel(s, source, channel, 0);
    s->state = SUBSCRIPTION_NONE;
}

void subscription_replace(struct subscription *s, struct client *source, uint16_t channel,
                          const struct stream_source *stream, uint16_t prefetch, uint64_t now_ms)
{
    CHECK(s->state == SUBSCRIPTION_ACTIVE);
    s->next_prefetch = prefetch;
    if (stream->kind == STREAM_CERTAIN) {
        send_cancel(s, source, channel, SUBSCRIPTION_TOKEN);
        s->state = SUBSCRIPTION_STOPPING;
    } else {
        s->asked_ms = now_ms + 2 * s->round_trip_ms + FILL_MS;
        s->state = SUBSCRIPTION_FILLING;
    }
}

/* Two consumers of a channel cannot have the same tag, so a tag that the user has chosen gets a number. */
static void put_tag(struct buf *b, const struct subscription *s)
{
    buf_put_slice(b, buf_slice(&s->wanted_tag));
    if (!b->size || !s->replacing) return;
    if (b->size > AMQP_SHORTSTR_MAX - TAG_SUFFIX_MAX) b->size = AMQP_SHORTSTR_MAX - TAG_SUFFIX_MAX;
    buf_printf(b, ".%u", s->replacements);
}

static void send_consume(struct subscription *s, struct client *source, uint16_t channel,
                         const struct stream_source *stream, uint64_t now_ms)
{
    struct buf tag = {0}, arguments = {0};
    s->replacing = s->state == SUBSCRIPTION_FILLING;
    s->replacements += s->replacing;
    s->prefetch = s->next_prefetch;
    put_tag(&tag, s);
    stream_source_put_arguments(stream, &arguments, buf_slice(&s->arguments), now_ms);
    struct amqp_method m = amqp_method_of(AMQP_BASIC_QOS);
    m.basic_qos.prefetch_count = s->prefetch;
    client_send(source, channel, &m, 0);
    m = amqp_method_of(AMQP_BASIC_CONSUME);
    m.basic_consume = (struct amqp_basic_consume){.queue = buf_slice(&s->queue),
                                                  .consumer_tag = buf_slice(&tag),
                                                  .no_ack = s->no_ack,
                                                  .arguments = buf_slice(&arguments)};
    client_send(source, channel, &m, SUBSCRIPTION_TOKEN);
    s->state = SUBSCRIPTION_STARTING;
    s->asked_ms = now_ms;
    buf_close(&tag);
    buf_close(&arguments);
}

void subscription_turn(struct subscription *s, struct client *source, uint16_t channel,
                       const struct stream_source *stream, uint64_t unacked, uint64_t now_ms)
{
    bool filled = s->state == SUBSCRIPTION_FILLING && (unacked >= s->prefetch || now_ms >= s->asked_ms);
    if (!s->cancels && (filled || s->state == SUBSCRIPTION_WANTED)) send_consume(s, source, channel, stream, now_ms);
}

void subscription_answered(struct subscription *s, struct client *source, uint16_t channel,
                           const struct amqp_method *reply, uint64_t now_ms)
{
    if (s->state == SUBSCRIPTION_STOPPING) {
        s->state = s->unwanted ? SUBSCRIPTION_NONE : SUBSCRIPTION_WANTED;
        return;
    }
    CHECK(s->state == SUBSCRIPTION_STARTING);
    uint64_t took_ms = now_ms - s->asked_ms + 1;
    if (!s->round_trip_ms || took_ms < s->round_trip_ms) s->round_trip_ms = took_ms;
    if (s->replacing) send_cancel(s, source, channel, SUBSCRIPTION_CANCEL_TOKEN);
    s->replacing = false;
    s->state = SUBSCRIPTION_ACTIVE;
    buf_set(&s->tag, reply->basic_consume_ok.consumer_tag);
    if (s->unwanted) subscription_cancel(s, source, channel);
}

void subscription_cancelled(struct subscription *s)
{
    CHECK(s->cancels > 0);
    s->cancels--;
}

bool subscription_holds_acks(const struct subscription *s)
{
    return s->state == SUBSCRIPTION_FILLING || s->replacing;
}

uint64_t subscription_deadline_ms(const struct subscription *s)
{
    return s->state == SUBSCRIPTION_FILLING && !s->cancels ? s->asked_ms : UINT64_MAX;
}
