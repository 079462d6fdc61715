#include "node/links/bridge/subscription.h"

#include "base/check.h"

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
    s->prefetch = no_ack ? 0 : consumer->prefetch;
    buf_set(&s->queue, consumer->queue);
    buf_set(&s->wanted_tag, consumer->tag);
    buf_set(&s->arguments, consumer->arguments);
}

void subscription_start(struct subscription *s, struct client *source, uint16_t channel, uint64_t token)
{
    if (s->state != SUBSCRIPTION_WANTED) return;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_QOS);
    m.basic_qos.prefetch_count = s->prefetch;
    client_send(source, channel, &m, 0);
    m = amqp_method_of(AMQP_BASIC_CONSUME);
    m.basic_consume = (struct amqp_basic_consume){.queue = buf_slice(&s->queue),
                                                  .consumer_tag = buf_slice(&s->wanted_tag),
                                                  .no_ack = s->no_ack,
                                                  .arguments = buf_slice(&s->arguments)};
    client_send(source, channel, &m, token);
    s->state = SUBSCRIPTION_STARTING;
}

void subscription_started(struct subscription *s, struct client *source, uint16_t channel, struct slice tag)
{
    CHECK(s->state == SUBSCRIPTION_STARTING);
    s->state = SUBSCRIPTION_ACTIVE;
    buf_set(&s->tag, tag);
    if (s->unwanted) subscription_cancel(s, source, channel);
}

void subscription_cancel(struct subscription *s, struct client *source, uint16_t channel)
{
    s->unwanted = s->state == SUBSCRIPTION_STARTING;
    if (s->unwanted) return;
    if (s->state == SUBSCRIPTION_ACTIVE) {
        struct amqp_method m = amqp_method_of(AMQP_BASIC_CANCEL);
        m.basic_cancel.consumer_tag = buf_slice(&s->tag);
        client_send(source, channel, &m, 0);
    }
    s->state = SUBSCRIPTION_NONE;
}
