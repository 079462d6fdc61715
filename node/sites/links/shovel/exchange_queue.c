#include "node/sites/links/shovel/exchange_queue.h"

#include "base/mem.h"

/* What was requested last. It is also the token of that request. */
enum step {
    STEP_NONE,
    STEP_LOOK,
    STEP_DECLARE,
    STEP_BIND_NEW,
    STEP_BIND,
    STEP_BOUND,
    STEP_REBIND,
    STEP_UNBIND,
    STEP_UNBOUND,
    STEP_POLL,
};

/* A reply does not count the deliveries that are on their way, and can overtake them. They arrive before the next one. */
enum { EMPTY_POLLS = 2 };

void exchange_queue_init(struct exchange_queue *q, const struct shovel_definition *definition, const char *durable_name)
{
    *q =
        (struct exchange_queue){.definition = definition, .durable_name = mem_strdup(durable_name ? durable_name : "")};
}

void exchange_queue_close(struct exchange_queue *q)
{
    mem_free(q->durable_name);
    buf_close(&q->name);
}

static bool is_durable(const struct exchange_queue *q)
{
    return *q->durable_name && !q->refused;
}

static void request(struct exchange_queue *q, struct client *source, const struct amqp_method *m, enum step step)
{
    if (!client_channel_is_open(source, EXCHANGE_QUEUE_CHANNEL)) client_channel_open(source, EXCHANGE_QUEUE_CHANNEL, 0);
    client_send(source, EXCHANGE_QUEUE_CHANNEL, m, step);
    q->step = (uint8_t)step;
}

static void declare(struct exchange_queue *q, struct client *source, enum step step)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare = (struct amqp_queue_declare){.queue = slice_str(is_durable(q) ? q->durable_name : ""),
                                                  .passive = step == STEP_LOOK,
                                                  .durable = is_durable(q),
                                                  .exclusive = !is_durable(q),
                                                  .auto_delete = !is_durable(q),
                                                  .arguments = buf_slice(&q->definition->src_queue_args)};
    request(q, source, &m, step);
}

static void bind_queue(struct exchange_queue *q, struct client *source, enum step step)
{
    const struct shovel_definition *d = q->definition;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
    m.queue_bind.queue = buf_slice(&q->name);
    m.queue_bind.exchange = slice_str(d->src_exchange);
    m.queue_bind.routing_key = slice_str(d->src_exchange_key ? d->src_exchange_key : "");
    request(q, source, &m, step);
}

static void unbind_queue(struct exchange_queue *q, struct client *source)
{
    const struct shovel_definition *d = q->definition;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_UNBIND);
    m.queue_unbind.queue = buf_slice(&q->name);
    m.queue_unbind.exchange = slice_str(d->src_exchange);
    m.queue_unbind.routing_key = slice_str(d->src_exchange_key ? d->src_exchange_key : "");
    request(q, source, &m, STEP_UNBIND);
}

static void poll_queue(struct exchange_queue *q, struct client *source)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare = (struct amqp_queue_declare){.queue = buf_slice(&q->name), .passive = true};
    request(q, source, &m, STEP_POLL);
}

/* Another consumer is an earlier connection of the shovel, which may still hold messages. */
static void take_poll(struct exchange_queue *q, const struct amqp_queue_declare_ok *ok)
{
    if (ok->message_count || ok->consumer_count > q->own_consumers) q->empty_polls = 0;
    else if (q->empty_polls < EMPTY_POLLS) q->empty_polls++;
}

/* A queue that exists is used as it is, so that a change of src-queue-args does not lock the shovel out of its backlog. */
void exchange_queue_begin(struct exchange_queue *q, struct client *source)
{
    q->refused = false;
    q->empty_polls = 0;
    declare(q, source, is_durable(q) ? STEP_LOOK : STEP_DECLARE);
}

/* Permissions that were given for an older version may allow server-named queues only. */
static enum exchange_queue_result on_refusal(struct exchange_queue *q, struct client *source, uint16_t reply_code)
{
    if (q->step == STEP_LOOK && reply_code == AMQP_NOT_FOUND) {
        declare(q, source, STEP_DECLARE);
        return EXCHANGE_QUEUE_BUSY;
    }
    if (reply_code != AMQP_ACCESS_REFUSED || !is_durable(q) || q->step > STEP_BIND_NEW) return EXCHANGE_QUEUE_FAILED;
    if (q->step == STEP_BIND_NEW) { /* It was never bound, so it is empty. */
        struct amqp_method m = amqp_method_of(AMQP_QUEUE_DELETE);
        m.queue_delete.queue = buf_slice(&q->name);
        request(q, source, &m, STEP_NONE);
    }
    q->refused = true;
    declare(q, source, STEP_DECLARE);
    return EXCHANGE_QUEUE_BUSY;
}

enum exchange_queue_result exchange_queue_event(struct exchange_queue *q, struct client *source,
                                                const struct client_event *e, uint64_t now_ms)
{
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) return on_refusal(q, source, e->reply_code);
    if (e->kind != CLIENT_EVENT_ANSWERED || e->token == STEP_NONE) return EXCHANGE_QUEUE_BUSY;
    if (e->token == STEP_LOOK || e->token == STEP_DECLARE) {
        const struct amqp_queue_declare_ok *ok = &e->method->queue_declare_ok;
        buf_clear(&q->name);
        buf_put_slice(&q->name, ok->queue);
        if (q->is_ending) {
            unbind_queue(q, source);
            return EXCHANGE_QUEUE_READY;
        }
        bind_queue(q, source, e->token == STEP_DECLARE && !ok->message_count ? STEP_BIND_NEW : STEP_BIND);
        return EXCHANGE_QUEUE_BUSY;
    }
    if (e->token == STEP_POLL) take_poll(q, &e->method->queue_declare_ok);
    q->step = e->token >= STEP_UNBIND ? STEP_UNBOUND : STEP_BOUND;
    q->replied_ms = now_ms;
    return e->token >= STEP_REBIND ? EXCHANGE_QUEUE_BUSY : EXCHANGE_QUEUE_READY;
}

void exchange_queue_turn(struct exchange_queue *q, struct client *source, uint64_t now_ms)
{
    if (q->step != STEP_BOUND || q->is_ending || now_ms < q->replied_ms + EXCHANGE_QUEUE_REBIND_MS) return;
    if (source && client_channel_is_open(source, EXCHANGE_QUEUE_CHANNEL)) bind_queue(q, source, STEP_REBIND);
}

bool exchange_queue_end(struct exchange_queue *q, const struct bridge *b)
{
    struct client *source = b->ends[BRIDGE_SOURCE].client;
    bool is_open = source && client_channel_is_open(source, EXCHANGE_QUEUE_CHANNEL);
    bool holds_messages = relay_pending(&b->relay) || b->relay.undeliverable.count;
    if (!is_open || holds_messages || q->deliveries != b->deliveries) q->empty_polls = 0;
    q->deliveries = b->deliveries;
    q->own_consumers = b->subscription.state >= SUBSCRIPTION_ACTIVE;
    q->is_ending = true;
    if (!is_open) return !is_durable(q);
    if (q->step == STEP_BOUND) unbind_queue(q, source);
    if (q->step == STEP_UNBOUND && b->now_ms >= q->replied_ms + EXCHANGE_QUEUE_POLL_MS) poll_queue(q, source);
    return q->empty_polls == EMPTY_POLLS;
}
