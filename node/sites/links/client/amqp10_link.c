/* The links of an AMQP 1.0 client: attach, detach and flow control. */
#include <stdio.h>

#include "node/formats/amqp/link_extension.h"
#include "node/sites/links/client/amqp10_internal.h"

enum {
    LINK_NAME_SIZE = 64,
    DURABLE_UNSETTLED_STATE = 2, /* With it, an address of the form /queue/NAME declares a durable queue. */
};

static struct slice link_name(const struct client *c, uint16_t channel, char name[static LINK_NAME_SIZE])
{
    snprintf(name, LINK_NAME_SIZE, "warren-%016llx-%s-%u", (unsigned long long)c->link_id,
             c->amqp10->receives ? "receiver" : "sender", channel);
    return slice_str(name);
}

/* --- Attaching --- */

void client_start_at_offset(struct client *c, uint64_t offset)
{
    static const char name[] = "rabbitmq:stream-offset-spec";
    struct buf *filter = &c->amqp10->filter;
    buf_clear(filter);
    size_t at = amqp10_open_map(filter);
    amqp10_put_symbol(filter, slice_str(name));
    buf_put_u8(filter, 0); /* A descriptor follows. */
    amqp10_put_symbol(filter, slice_str(name));
    amqp10_put_ulong(filter, offset);
    amqp10_close(filter, at, 2);
}

static void put_terminus(struct buf *b, const struct client10 *a, enum amqp10_code code, struct slice address)
{
    struct amqp10_terminus terminus = {.code = (uint8_t)code};
    struct buf released = {0};
    if (a->receives == (code == AMQP10_SOURCE)) {
        terminus.address = address;
        terminus.durable = DURABLE_UNSETTLED_STATE;
    }
    if (a->receives && code == AMQP10_SOURCE) {
        /* Messages that are unsettled when the link ends must return to their queue. */
        amqp10_state_put(&released, &(struct amqp10_state){.code = AMQP10_RELEASED});
        terminus.default_outcome = buf_slice(&released);
        terminus.filter = buf_slice(&a->filter);
    }
    amqp10_terminus_put(b, &terminus);
    buf_close(&released);
}

void client10_attach(struct client *c, uint16_t channel, uint64_t token)
{
    struct client10 *a = c->amqp10;
    struct slice address = slice_str(a->address);
    struct buf source = {0}, target = {0};
    char name[LINK_NAME_SIZE];
    CHECK(a->links[channel - 1].state == CLIENT10_UNUSED);
    a->links[channel - 1] = (struct client10_link){.state = CLIENT10_ATTACHING, .token = token};
    put_terminus(&source, a, AMQP10_SOURCE, address);
    put_terminus(&target, a, AMQP10_TARGET, address);
    struct amqp10_attach attach = {.name = link_name(c, channel, name),
                                   .handle = channel - 1u,
                                   .is_receiver = a->receives,
                                   .snd_settle_mode = a->settled ? AMQP10_SEND_SETTLED : AMQP10_SEND_UNSETTLED,
                                   .source = buf_slice(&source),
                                   .target = buf_slice(&target),
                                   .initial_delivery_count.present = !a->receives};
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_ATTACH, .attach = attach});
    buf_close(&source);
    buf_close(&target);
}

bool client10_has_link(const struct client *c, uint16_t channel)
{
    return channel && channel <= CLIENT10_LINKS && c->amqp10->links[channel - 1].state != CLIENT10_UNUSED;
}

static struct client10_link *find_attaching(struct client *c, struct slice wanted)
{
    char name[LINK_NAME_SIZE];
    for (struct client10_link *link = c->amqp10->links; link < c->amqp10->links + CLIENT10_LINKS; link++)
        if (link->state == CLIENT10_ATTACHING && slice_equal(link_name(c, client10_channel_of(c, link), name), wanted))
            return link;
    return NULL;
}

static void on_attach(struct client *c, const struct amqp10_attach *attach)
{
    struct client10 *a = c->amqp10;
    struct client10_link *link = find_attaching(c, attach->name);
    if (!link || attach->is_receiver == a->receives) {
        client_fail(c, AMQP_COMMAND_INVALID, "the server attached a link that was not requested");
        return;
    }
    link->remote_handle = attach->handle;
    link->state = (a->receives ? attach->source : attach->target).size ? CLIENT10_ATTACHED : CLIENT10_REFUSED;
    if (link->state == CLIENT10_REFUSED) return;
    if (a->receives && !a->settled && attach->snd_settle_mode == AMQP10_SEND_SETTLED) {
        client_fail(
            c, AMQP_NOT_ALLOWED,
            "the server sends only settled messages, which could be lost; set ack-mode to no-ack to accept that");
        return;
    }
    if (a->receives) link->delivery_count = attach->initial_delivery_count.value;
    else a->message_max = attach->max_message_size;
    struct amqp10_value stream;
    bool is_stream =
        amqp10_fields_find(attach->properties, AMQP_LINK_STREAM_PROPERTY, &stream) && stream.type == AMQP10_STRING;
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_ANSWERED,
                                             .text = is_stream ? stream.bytes : (struct slice){0},
                                             .channel = client10_channel_of(c, link),
                                             .token = link->token});
}

static void on_detach(struct client *c, struct client10_link *link, const struct amqp10_detach *detach)
{
    struct amqp10_error error;
    char text[CLIENT_REASON_SIZE];
    uint16_t channel = client10_channel_of(c, link);
    if (!amqp10_error_read(detach->error, &error)) error = (struct amqp10_error){0};
    /* A refused attach is never the fault of a message that waits for it. */
    bool blames_message = link->state == CLIENT10_ATTACHED && client10_blames_message(&error);
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_DETACH,
                                                  .detach = {.handle = channel - 1u, .closed = detach->closed}});
    client10_forget_transfers(c, channel);
    buf_close(&link->partial);
    block_queue_close(&link->blocks);
    *link = (struct client10_link){0};
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_CHANNEL_CLOSED,
                                             .channel = channel,
                                             .reply_code = blames_message ? AMQP_PRECONDITION_FAILED : AMQP_NOT_ALLOWED,
                                             .text = client10_describe(&error, "the server detached the link", text)});
}

/* --- Flow control --- */

void client10_put_flow(struct client *c, const struct client10_link *link, bool drain, bool echo)
{
    struct client10 *a = c->amqp10;
    struct amqp10_flow flow = {.next_incoming_id = amqp10_some(a->next_incoming_id),
                               .incoming_window = CLIENT10_WINDOW,
                               .next_outgoing_id = a->next_outgoing_id,
                               .outgoing_window = CLIENT10_WINDOW,
                               .drain = drain,
                               .echo = echo};
    if (link) {
        flow.handle = amqp10_some(client10_channel_of(c, link) - 1u);
        flow.delivery_count = amqp10_some(link->delivery_count);
        flow.link_credit = amqp10_some(link->credit);
    }
    a->received_since_flow = 0;
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_FLOW, .flow = flow});
}

void client_grant(struct client *c, uint16_t channel, uint32_t credit)
{
    struct client10_link *link = &c->amqp10->links[channel - 1];
    if (link->state != CLIENT10_ATTACHED || !credit || link->credit > credit / 2) return;
    link->credit = credit;
    client10_put_flow(c, link, false, false);
}

void client_ask_available(struct client *c, uint16_t channel)
{
    const struct client10_link *link = &c->amqp10->links[channel - 1];
    if (link->state == CLIENT10_ATTACHED) client10_put_flow(c, link, false, true);
}

/* What is left of an allowance that the server granted when it had seen `seen` of our `sent`. The counters wrap. */
static uint32_t left_of(uint32_t granted, uint32_t seen, uint32_t sent)
{
    uint32_t in_flight = sent - seen;
    return granted > in_flight ? granted - in_flight : 0;
}

static void on_flow(struct client *c, struct client10_link *link, const struct amqp10_flow *flow)
{
    struct client10 *a = c->amqp10;
    a->remote_window = left_of(flow->incoming_window, flow->next_incoming_id.value, a->next_outgoing_id);
    bool sends = link && !a->receives;
    if (sends && flow->link_credit.present)
        link->credit = left_of(flow->link_credit.value, flow->delivery_count.value, link->delivery_count);
    client10_send_waiting(c);
    bool drained = sends && flow->drain && link->credit && !link->has_partial;
    if (drained) {
        link->delivery_count += link->credit;
        link->credit = 0;
    }
    if (drained || flow->echo) client10_put_flow(c, link, drained, false);
    if (link && a->receives && flow->available.present)
        c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_AVAILABLE,
                                                 .channel = client10_channel_of(c, link),
                                                 .number = flow->available.value});
}

/* --- Frames --- */

/* Fails the connection if there is no such link. */
static struct client10_link *find_attached(struct client *c, uint32_t remote_handle)
{
    for (struct client10_link *link = c->amqp10->links; link < c->amqp10->links + CLIENT10_LINKS; link++)
        if (link->state > CLIENT10_ATTACHING && link->remote_handle == remote_handle) return link;
    client_fail(c, AMQP_COMMAND_INVALID, "the server used handle %u, which is not attached", remote_handle);
    return NULL;
}

void client10_link_frame(struct client *c, const struct amqp10_frame *frame)
{
    const struct amqp10_performative *p = &frame->performative;
    struct client10_link *link = NULL;
    switch (p->code) {
    case AMQP10_ATTACH:
        on_attach(c, &p->attach);
        break;
    case AMQP10_FLOW:
        if (p->flow.handle.present) link = find_attached(c, p->flow.handle.value);
        if (link || !p->flow.handle.present) on_flow(c, link, &p->flow);
        break;
    case AMQP10_TRANSFER:
        link = find_attached(c, p->transfer.handle);
        if (link) client10_on_transfer(c, link, frame);
        break;
    case AMQP10_DISPOSITION:
        client10_on_disposition(c, &p->disposition);
        break;
    case AMQP10_DETACH:
        link = find_attached(c, p->detach.handle);
        if (link) on_detach(c, link, &p->detach);
        break;
    default:
        client_fail(c, AMQP_COMMAND_INVALID, "unexpected frame with descriptor 0x%x from the server", p->code);
    }
    if (c->phase == CLIENT_PHASE_CLOSE_OK) client10_finish_close(c);
}
