#include "node/sites/links/shovel/exchange_queue.h"

#include <stdio.h>

#include "base/mem.h"
#include "node/formats/message/table.h"
#include "router/json.h"

/* What was requested last. It is also the token of that request. */
enum step {
    STEP_NONE,
    STEP_LOOK_GIVEN,
    STEP_LOOK,
    STEP_DECLARE,
    STEP_BIND_NEW,
    STEP_SAVE_NAME,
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
    return *q->durable_name && (!q->refused || q->may_save_name);
}

const char *exchange_queue_durable_name(const struct exchange_queue *q)
{
    if (!is_durable(q)) return NULL;
    return q->refused ? q->given_names[0] : q->durable_name;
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
    const char *name = q->refused ? "" : q->durable_name;
    struct buf arguments = {0};
    struct amqp_value type;
    if (step == STEP_LOOK_GIVEN) name = q->given_names[q->tried];
    buf_put_slice(&arguments, buf_slice(&q->definition->src_queue_args));
    /* RabbitMQ names only classic queues, and the vhost may have another default type. */
    if (!*name && is_durable(q) && !amqp_table_find(buf_slice(&arguments), "x-queue-type", &type))
        amqp_table_put_string(&arguments, "x-queue-type", slice_str("classic"));
    m.queue_declare = (struct amqp_queue_declare){.queue = slice_str(name),
                                                  .passive = step != STEP_DECLARE,
                                                  .durable = is_durable(q),
                                                  .exclusive = !is_durable(q),
                                                  .auto_delete = !is_durable(q),
                                                  .arguments = buf_slice(&arguments)};
    request(q, source, &m, step);
    buf_close(&arguments);
}

/* Makes `name` the first of the given names. The others lead to the backlog if the shovel returns to their source. */
static void use_given_name(struct exchange_queue *q, struct slice name)
{
    size_t at = 0;
    while (at + 1 < PROGRESS_QUEUES_MAX && !slice_is(name, q->given_names[at])) at++;
    memmove(q->given_names + 1, q->given_names, at * sizeof *q->given_names);
    snprintf(q->given_names[0], sizeof q->given_names[0], "%.*s", (int)name.size, (const char *)name.data);
}

/* Sends all bindings, or removes them for STEP_UNBIND. The last reply ends the step. */
static void send_bindings(struct exchange_queue *q, struct client *source, enum step step)
{
    const json_t *bindings = q->definition->src_bindings;
    for (size_t i = 0; i < json_array_size(bindings); i++) {
        const json_t *binding = json_array_get(bindings, i), *arguments = json_object_get(binding, "arguments");
        struct slice queue = buf_slice(&q->name), exchange = json_text(binding, "exchange"),
                     key = json_text(binding, "key");
        struct amqp_method m = amqp_method_of(step == STEP_UNBIND ? AMQP_QUEUE_UNBIND : AMQP_QUEUE_BIND);
        struct buf table = {0};
        if (arguments) table_of_json(&table, arguments);
        if (step == STEP_UNBIND)
            m.queue_unbind = (struct amqp_queue_unbind){
                .queue = queue, .exchange = exchange, .routing_key = key, .arguments = buf_slice(&table)};
        else
            m.queue_bind = (struct amqp_queue_bind){
                .queue = queue, .exchange = exchange, .routing_key = key, .arguments = buf_slice(&table)};
        request(q, source, &m, i + 1 == json_array_size(bindings) ? step : STEP_NONE);
        buf_close(&table);
    }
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
    q->refused = *q->durable_name && *q->given_names[0];
    q->hides_given_name = false;
    q->tried = 0;
    q->empty_polls = 0;
    if (q->refused) declare(q, source, STEP_LOOK_GIVEN);
    else declare(q, source, is_durable(q) ? STEP_LOOK : STEP_DECLARE);
}

/* Permissions that were given for an older version may allow server-named queues only. */
static enum exchange_queue_result on_refusal(struct exchange_queue *q, struct client *source,
                                             const struct client_event *e)
{
    uint16_t reply_code = e->reply_code;
    if (q->step == STEP_LOOK_GIVEN && (reply_code == AMQP_NOT_FOUND || reply_code == AMQP_ACCESS_REFUSED)) {
        /* Replacing the queue would abandon its backlog. */
        if (client_event_is_only_unavailable(e)) return EXCHANGE_QUEUE_FAILED;
        if (reply_code == AMQP_ACCESS_REFUSED && !strncmp(q->given_names[q->tried], "amq.", strlen("amq.")))
            q->hides_given_name = true;
        q->refused = ++q->tried < PROGRESS_QUEUES_MAX && *q->given_names[q->tried];
        declare(q, source, q->refused ? STEP_LOOK_GIVEN : STEP_LOOK);
        return EXCHANGE_QUEUE_BUSY;
    }
    if (q->step == STEP_LOOK && reply_code == AMQP_NOT_FOUND) {
        declare(q, source, STEP_DECLARE);
        return EXCHANGE_QUEUE_BUSY;
    }
    if (reply_code != AMQP_ACCESS_REFUSED || !is_durable(q) || q->refused || q->step > STEP_BIND_NEW)
        return EXCHANGE_QUEUE_FAILED;
    /* The shovel could not find another server-named queue again, and would leave one behind at each connection. */
    if (q->hides_given_name) return EXCHANGE_QUEUE_FAILED;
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
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) return on_refusal(q, source, e);
    if (e->kind != CLIENT_EVENT_ANSWERED || e->token == STEP_NONE) return EXCHANGE_QUEUE_BUSY;
    if (e->token <= STEP_DECLARE) {
        const struct amqp_queue_declare_ok *ok = &e->method->queue_declare_ok;
        buf_clear(&q->name);
        buf_put_slice(&q->name, ok->queue);
        bool is_given = q->refused && is_durable(q);
        if (is_given) use_given_name(q, ok->queue);
        if (q->is_ending) {
            send_bindings(q, source, STEP_UNBIND);
            return EXCHANGE_QUEUE_READY;
        }
        if (is_given) q->step = STEP_SAVE_NAME;
        else send_bindings(q, source, e->token == STEP_DECLARE && !ok->message_count ? STEP_BIND_NEW : STEP_BIND);
        return EXCHANGE_QUEUE_BUSY;
    }
    if (e->token == STEP_POLL) take_poll(q, &e->method->queue_declare_ok);
    q->step = e->token >= STEP_UNBIND ? STEP_UNBOUND : STEP_BOUND;
    q->replied_ms = now_ms;
    return e->token >= STEP_REBIND ? EXCHANGE_QUEUE_BUSY : EXCHANGE_QUEUE_READY;
}

void exchange_queue_turn(struct exchange_queue *q, struct client *source, const char *saved_name, uint64_t now_ms)
{
    if (q->step == STEP_NONE || !source || !client_channel_is_open(source, EXCHANGE_QUEUE_CHANNEL)) return;
    if (q->step == STEP_SAVE_NAME && !strcmp(saved_name, q->given_names[0])) send_bindings(q, source, STEP_BIND);
    if (q->step == STEP_BOUND && !q->is_ending && now_ms >= q->replied_ms + EXCHANGE_QUEUE_REBIND_MS)
        send_bindings(q, source, STEP_REBIND);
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
    if (q->step == STEP_BOUND) send_bindings(q, source, STEP_UNBIND);
    if (q->step == STEP_UNBOUND && b->now_ms >= q->replied_ms + EXCHANGE_QUEUE_POLL_MS) poll_queue(q, source);
    return q->empty_polls == EMPTY_POLLS;
}
