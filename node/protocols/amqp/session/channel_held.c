/* Deliveries beyond basic.qos with global, which counts over all queues of the channel.
 *
 * The queues of one group count together (COMMAND_LIMIT), but groups do not know of each other: each may deliver as many
 * as the channel allows in all. What is too much waits here, unseen by the client and unacked in its queue, until acks
 * make room. Consumers without acks wait, too, as with RabbitMQ, though they do not count. A port tells no receipts
 * meanwhile, so its window bounds what can wait. */
#include "node/protocols/amqp/session/channel_internal.h"

struct held_delivery {
    struct list link;
    struct session_delivery delivery; /* its content points into `bytes` */
    struct output_hold large_body;
    uint8_t bytes[];
};

static bool is_full(const struct channel *ch)
{
    return ch->limited && ch->counted >= ch->global_prefetch;
}

bool channel_must_hold(const struct channel *ch)
{
    return !list_empty(&ch->held) || is_full(ch); /* behind those that wait: order stays */
}

void channel_hold(struct channel *ch, const struct session_delivery *d)
{
    const struct content *c = &d->content;
    struct slice copied = conn_is_large(c->body) ? slice_str("") : c->body;
    size_t size = c->exchange.size + c->routing_key.size + c->properties.size + copied.size;
    struct held_delivery *h = mem_alloc(sizeof *h + size);
    uint8_t *at = h->bytes;
    h->delivery = *d;
    h->large_body = conn_is_large(c->body) ? conn_hold_body(&ch->session->conn, d, c->body) : (struct output_hold){0};
    h->delivery.content = (struct content){slice_copy_to(&at, c->exchange), slice_copy_to(&at, c->routing_key),
                                           slice_copy_to(&at, c->properties), slice_copy_to(&at, copied)};
    list_append(&ch->held, &h->link);
}

static void drop(struct held_delivery *h)
{
    list_remove(&h->link);
    output_hold_release(&h->large_body);
    mem_free(h);
}

void channel_held_show(struct channel *ch)
{
    while (ch->state == CHANNEL_OPEN && !list_empty(&ch->held) && !is_full(ch)) {
        struct held_delivery *h = LIST_ITEM(ch->held.next, struct held_delivery, link);
        struct output_view body;
        if (!output_view_open(&body, &h->large_body, 0, h->large_body.size)) return;
        h->delivery.blob = output_hold_blob(&h->large_body);
        if (h->large_body.body) h->delivery.content.body = body.bytes;
        channel_deliver(ch, channel_consumer_by_id(ch, h->delivery.consumer), &h->delivery);
        output_view_close(&body);
        drop(h);
    }
}

void channel_held_give_back(struct channel *ch, const struct consumer *c)
{
    LIST_FOR_SAFE(&ch->held, link)
    {
        struct held_delivery *h = LIST_ITEM(link, struct held_delivery, link);
        if (c && h->delivery.consumer != c->id) continue;
        channel_settle_add(ch, h->delivery.group, h->delivery.dseq, SETTLE_UNSEEN);
        drop(h);
    }
}

bool amqp_session_is_holding(const struct session *session, uint16_t number)
{
    const struct channel *ch = session_channel(amqp_of(session), number);
    return ch && ch->state == CHANNEL_OPEN && !list_empty(&ch->held);
}
