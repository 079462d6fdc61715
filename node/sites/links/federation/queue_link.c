#include "node/sites/links/federation/queue_link.h"

#include "base/mem.h"
#include "node/formats/message/table.h"
#include "node/sites/links/federation/exchange_link_internal.h"
#include "node/sites/links/federation/marks.h"

enum { UPSTREAM_PRIORITY = -1 };
enum { CHANNEL_FIND = 2 /* A passive declare of a missing queue closes it. */ };

/* The outstanding declaration at the upstream. AMQP shows whether a queue is auto-delete only by refusing a declaration
 * that differs, and brokers compare `durable` first. */
enum step { STEP_FIND, STEP_COMPARE, STEP_COMPARE_OTHER_DURABILITY, STEP_CREATE };

struct queue_link {
    struct bridge bridge; /* first: the type's functions get it */
    struct federated federated;
    struct client_uri local;
    char *connection_name;
    struct demand demand;
    uint8_t step;        /* enum step */
    bool keeps_consumer; /* A cancel would delete the upstream queue, so the link holds back its acks instead. */
    bool consuming;
    bool cancelling; /* Until basic.cancel-ok, the last consumer may still bring messages. */
    struct buf tag, properties, uri;
};

static void opened(struct bridge *b, enum bridge_side side);
static void on_event(struct bridge *b, enum bridge_side side, const struct client_event *e);
static void running(struct bridge *b);

static const struct bridge_type type = {.opened = opened, .event = on_event, .running = running};

static struct queue_link *of(struct bridge *b)
{
    return (struct queue_link *)(void *)b;
}

struct queue_link *queue_link_create(struct federated *federated, const struct bridge_host *host, void *host_self,
                                     uint64_t now_ms)
{
    struct queue_link *l = mem_zalloc(sizeof *l);
    struct buf text = {0};
    l->federated = *federated;
    *federated = (struct federated){0};
    const struct upstream *u = &l->federated.upstream;
    federated_put_connection_name(&text, &l->federated);
    l->connection_name = mem_strndup((const char *)text.data, text.size);
    buf_close(&text);
    buf_printf(&l->tag, "federation-link-%s", u->name);
    if (u->consumer_tag) {
        buf_clear(&l->tag);
        buf_put_slice(&l->tag, slice_str(u->consumer_tag));
    }
    if (l->tag.size > AMQP_SHORTSTR_MAX) l->tag.size = AMQP_SHORTSTR_MAX;
    bridge_init(&l->bridge, &type, host, host_self, now_ms);
    federation_prepare(&l->bridge, &l->federated, &l->local);
    l->bridge.name = l->connection_name;
    return l;
}

void queue_link_destroy(struct queue_link *l)
{
    bridge_close(&l->bridge);
    client_uri_close(&l->local);
    federated_close(&l->federated);
    mem_free(l->connection_name);
    buf_close(&l->tag);
    buf_close(&l->properties);
    buf_close(&l->uri);
    mem_free(l);
}

struct bridge *queue_link_bridge(struct queue_link *l)
{
    return &l->bridge;
}

const struct federated *queue_link_federated(const struct queue_link *l)
{
    return &l->federated;
}

bool queue_link_is_consuming(const struct queue_link *l)
{
    return l->consuming && bridge_may_forward(&l->bridge);
}

/* --- setting up --- */

/* A queue that exists at the upstream is used as it is, whatever its arguments. */
static void opened(struct bridge *b, enum bridge_side side)
{
    struct client *client = b->ends[side].client;
    struct amqp_method m;
    if (side == BRIDGE_DEST) {
        m = amqp_method_of(AMQP_CONFIRM_SELECT);
        if (b->ack_mode != RELAY_ON_CONFIRM) bridge_ready(b, side);
        else client_send(client, BRIDGE_CHANNEL, &m, TOKEN_DECLARED);
        return;
    }
    if (client_channel_max(client) < CHANNEL_FIND) {
        bridge_fail(b, "upstream: a federation link requires a channel_max of at least %d", CHANNEL_FIND);
        return;
    }
    m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare.queue = federated_upstream_name(&of(b)->federated);
    m.queue_declare.passive = true;
    of(b)->step = STEP_FIND;
    client_channel_open(client, CHANNEL_FIND, TOKEN_NONE);
    client_send(client, CHANNEL_FIND, &m, TOKEN_DECLARED);
}

static void declare(struct queue_link *l, enum step step)
{
    struct client *client = l->bridge.ends[BRIDGE_SOURCE].client;
    const struct federated *f = &l->federated;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare = (struct amqp_queue_declare){.queue = federated_upstream_name(f),
                                                  .durable = f->durable,
                                                  .auto_delete = f->auto_delete,
                                                  .arguments = buf_slice(&f->arguments)};
    if (step == STEP_COMPARE_OTHER_DURABILITY) {
        m.queue_declare.durable = !f->durable;
        m.queue_declare.arguments = (struct slice){0}; /* They may name a type that must be durable. */
    }
    if (!client_channel_is_open(client, CHANNEL_FIND)) client_channel_open(client, CHANNEL_FIND, TOKEN_NONE);
    client_send(client, CHANNEL_FIND, &m, TOKEN_DECLARED);
    l->step = (uint8_t)step;
}

/* The upstream also deletes an auto-delete queue when the link disconnects. That is acceptable only if the downstream
 * queue is just as temporary, or if the ack mode promises nothing. */
static void use_upstream(struct queue_link *l, bool ends_with_link)
{
    struct bridge *b = &l->bridge;
    l->keeps_consumer = ends_with_link && b->ack_mode != RELAY_NO_ACK;
    if (ends_with_link && !l->federated.auto_delete && b->ack_mode == RELAY_ON_CONFIRM)
        bridge_fail(b, "upstream: the queue is auto-delete and has no other consumer, so a disconnect would delete its "
                       "messages; declare it without auto-delete, or set ack-mode to on-publish to accept that");
    else bridge_ready(b, BRIDGE_SOURCE);
}

/* A queue with other consumers survives the link's cancels, and would end with those consumers without the link too. */
static void on_declared(struct queue_link *l, enum bridge_side side, const struct amqp_method *reply)
{
    if (side == BRIDGE_DEST) bridge_ready(&l->bridge, side);
    else if (l->step != STEP_FIND) use_upstream(l, l->federated.auto_delete);
    else if (reply->queue_declare_ok.consumer_count) use_upstream(l, false);
    else declare(l, STEP_COMPARE);
}

/* Returns false if the refusal ends the link. Without permission to compare, the queues are assumed to be alike. */
static bool on_declare_refused(struct queue_link *l, const struct client_event *e)
{
    if (l->step == STEP_FIND && e->reply_code == AMQP_NOT_FOUND) declare(l, STEP_CREATE);
    else if (l->step == STEP_FIND || l->step == STEP_CREATE) return false;
    else if (l->step == STEP_COMPARE && client_event_mentions(e, "inequivalent arg 'durable'"))
        declare(l, STEP_COMPARE_OTHER_DURABILITY);
    else use_upstream(l, l->federated.auto_delete != client_event_mentions(e, "inequivalent arg 'auto_delete'"));
    return true;
}

static void running(struct bridge *b)
{
    struct queue_link *l = of(b);
    l->consuming = l->cancelling = false;
    buf_clear(&l->uri);
    client_uri_public(&l->uri, bridge_uri(b, BRIDGE_SOURCE));
}

/* --- following the demand --- */

static void consume(struct queue_link *l, uint64_t now_ms)
{
    struct buf arguments = {0};
    uint16_t prefetch = demand_begin_batch(&l->demand, (uint16_t)l->federated.upstream.prefetch, now_ms);
    amqp_table_put_integer(&arguments, "x-priority", UPSTREAM_PRIORITY);
    bridge_consume(&l->bridge, &(struct bridge_consumer){.queue = federated_upstream_name(&l->federated),
                                                         .tag = buf_slice(&l->tag),
                                                         .arguments = buf_slice(&arguments),
                                                         .prefetch = prefetch});
    buf_close(&arguments);
    l->bridge.look_queue = federated_upstream_name(&l->federated);
    l->consuming = true;
}

static void cancel(struct queue_link *l)
{
    l->cancelling = !l->keeps_consumer && l->bridge.subscription.state >= SUBSCRIPTION_STARTING;
    if (!l->keeps_consumer) bridge_cancel(&l->bridge);
    l->bridge.look_queue = (struct slice){0}; /* what waits there is not waited for here */
    l->bridge.waiting = 0;
    lag_forget(&l->bridge.lag);
    l->consuming = false;
}

bool queue_link_report(struct queue_link *l, struct demand_report report)
{
    bool changed = report.capacity != l->demand.report.capacity || report.enqueued != l->demand.report.enqueued;
    demand_reported(&l->demand, report);
    return changed;
}

/* Returns true if it has begun to consume. Each consumer gets a full window, so there is only one at a time. */
static bool follow_demand(struct queue_link *l, uint64_t now_ms)
{
    struct bridge *b = &l->bridge;
    bool connected = bridge_may_forward(b);
    uint64_t held_acks = l->keeps_consumer ? relay_settleable(&b->relay) : 0;
    demand_turn(&l->demand, !connected || (!l->cancelling && relay_pending(&b->relay) == held_acks), now_ms);
    b->relay.ack_allowance = l->keeps_consumer && !b->draining && !demand_exists(&l->demand) ? 0 : UINT64_MAX;
    if (connected && l->consuming && !demand_exists(&l->demand)) cancel(l);
    if (!connected || l->consuming || l->cancelling || !demand_exists(&l->demand)) return false;
    consume(l, now_ms);
    return true;
}

/* A cancel must be sent before the acks of this turn, which would make the upstream send more. */
void queue_link_turn(struct queue_link *l, uint64_t now_ms)
{
    follow_demand(l, now_ms);
    bridge_turn(&l->bridge, now_ms);
    if (follow_demand(l, now_ms)) bridge_turn(&l->bridge, now_ms);
    /* After a reconnection, no cancel ends the last look. */
    if (!l->consuming && !demand_exists(&l->demand)) lag_forget(&l->bridge.lag);
    l->bridge.wake_ms = demand_deadline_ms(&l->demand);
}

/* --- running --- */

static void forward(struct queue_link *l, const struct client_event *e)
{
    const struct federated *f = &l->federated;
    const struct amqp_basic_deliver *from = &e->method->basic_deliver;
    struct marks_source source = {.uri = buf_slice(&l->uri),
                                  .queue = federated_upstream_name(f),
                                  .vhost = slice_str(bridge_uri(&l->bridge, BRIDGE_SOURCE)->vhost),
                                  .redelivered = from->redelivered,
                                  .trust_user_id = f->upstream.trust_user_id};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    if (!bridge_may_forward(&l->bridge)) return;
    buf_clear(&l->properties);
    if (!marks_put_queue(&l->properties, e->properties, &source, from->exchange, from->routing_key)) {
        bridge_set_aside(&l->bridge, from->delivery_tag, "its properties cannot be decoded");
        return;
    }
    m.basic_publish.routing_key = slice_str(f->name);
    m.basic_publish.mandatory = l->bridge.ack_mode == RELAY_ON_CONFIRM; /* a queue that is gone swallows nothing */
    bridge_forward(&l->bridge, from->delivery_tag, &m, buf_slice(&l->properties), e->body);
    demand_forwarded(&l->demand);
}

static void on_event(struct bridge *b, enum bridge_side side, const struct client_event *e)
{
    switch (e->kind) {
    case CLIENT_EVENT_ANSWERED:
        if (e->token == TOKEN_DECLARED) on_declared(of(b), side, e->method);
        if (amqp_method_number(e->method) == AMQP_BASIC_CANCEL_OK) of(b)->cancelling = false;
        break;
    case CLIENT_EVENT_DELIVERED:
        forward(of(b), e);
        break;
    case CLIENT_EVENT_CHANNEL_CLOSED:
        if (side == BRIDGE_SOURCE && e->channel == CHANNEL_FIND && on_declare_refused(of(b), e)) break;
        bridge_fail(b, "%s: %.*s", side == BRIDGE_SOURCE ? "upstream" : "downstream", (int)e->text.size,
                    (const char *)e->text.data);
        break;
    case CLIENT_EVENT_RETURNED:
        bridge_fail(b, "downstream: the queue no longer exists");
        break;
    case CLIENT_EVENT_CANCELLED:
        bridge_fail(b, "upstream: the consumer was cancelled; the queue may have been deleted");
        break;
    default:
        break;
    }
}
