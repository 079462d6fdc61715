/* The fuzzer's AMQP 0-9-1 clients. They reconnect after each refusal, which also requeues their deliveries. */
#include "node/formats/json/json_amqp.h"
#include "node/formats/message/properties.h"
#include "tests/sim/values/fuzzer.h"

enum { PREFETCH = 2 };

/* A template has the queue or routing key, the exchange, one more short string, and the table. */
static const struct method_template {
    unsigned number;
    const char *template;
} methods[] = {
    {AMQP_QUEUE_DECLARE, "['$name', '', '', '$arguments']"},
    {AMQP_QUEUE_DELETE, "['$name']"},
    {AMQP_EXCHANGE_DECLARE, "['', '$name', '$type', '$exchange_arguments']"},
    {AMQP_QUEUE_BIND, "['$queue', '$exchange', '$string', '$binding_arguments']"},
    {AMQP_BASIC_CONSUME, "['$queue', '', '$name', '$consumer_arguments']"},
    {AMQP_BASIC_CONSUME, "['stream', '', '', '$reader_arguments']"},
    {AMQP_BASIC_CONSUME, "['copies', '', '']"},
    {AMQP_BASIC_PUBLISH, "['$queue', '', '$string', '$headers']"},
    {AMQP_BASIC_PUBLISH, "['lost', '', '$string', '$headers']"},
    {AMQP_BASIC_PUBLISH, "['$string', '$exchange', '$string', '$headers']"},
};

static struct slice short_string(const json_t *parts, size_t index)
{
    struct slice text = slice_json(json_array_get(parts, index));
    return slice_of(text.data, text.size < UINT8_MAX ? text.size : UINT8_MAX);
}

static struct amqp_method make_method(unsigned number, const json_t *parts, struct slice table)
{
    struct slice queue = short_string(parts, 0), exchange = short_string(parts, 1), text = short_string(parts, 2);
    struct amqp_method m = amqp_method_of(number);
    if (number == AMQP_QUEUE_DECLARE)
        m.queue_declare = (struct amqp_queue_declare){.queue = queue, .durable = true, .arguments = table};
    else if (number == AMQP_QUEUE_DELETE) m.queue_delete.queue = queue;
    else if (number == AMQP_EXCHANGE_DECLARE)
        m.exchange_declare = (struct amqp_exchange_declare){0, exchange, text, .durable = true, .arguments = table};
    else if (number == AMQP_QUEUE_BIND)
        m.queue_bind = (struct amqp_queue_bind){0, queue, exchange, text, .arguments = table};
    else if (number == AMQP_BASIC_CONSUME)
        m.basic_consume = (struct amqp_basic_consume){0, queue, text, .arguments = table};
    else m.basic_publish = (struct amqp_basic_publish){0, exchange, queue, .mandatory = true};
    return m;
}

static void publish(struct application *a, const struct amqp_method *method, struct slice text, struct slice headers)
{
    struct amqp_properties p = {.flags = AMQP_HAS_HEADERS | AMQP_HAS_MESSAGE_ID | AMQP_HAS_REPLY_TO,
                                .headers = headers,
                                .message_id = text,
                                .reply_to = text};
    struct buf properties = {0};
    amqp_properties_encode(&properties, &p);
    client_publish(a->client, APPLICATION_CHANNEL, method, buf_slice(&properties), text);
    buf_close(&properties);
}

static void send_template(struct application *a, const struct method_template *template, unsigned percent)
{
    struct random *random = &a->site->run->random;
    json_t *parts = poison_fill(random, template->template, percent);
    struct buf table = {0};
    poison_put_table(random, json_array_get(parts, 3), &table);
    struct amqp_method method = make_method(template->number, parts, buf_slice(&table));
    char *text = json_dumps(parts, JSON_COMPACT);
    site_trace(a->site, "%s %s", amqp_method_name(method.class_id, method.method_id), text);
    if (template->number == AMQP_BASIC_PUBLISH) publish(a, &method, short_string(parts, 2), buf_slice(&table));
    else application_send(a, &method, 0);
    free(text);
    buf_close(&table);
    json_decref(parts);
}

static void limit_prefetch(struct application *a)
{
    struct amqp_method qos = amqp_method_of(AMQP_BASIC_QOS);
    qos.basic_qos.prefetch_count = PREFETCH;
    application_send(a, &qos, 0);
}

static void on_holder_event(void *self, const struct client_event *e)
{
    struct fuzzer *f = self;
    if (e->kind != CLIENT_EVENT_OPENED) return;
    limit_prefetch(&f->holder);
    send_template(&f->holder, &(struct method_template){AMQP_BASIC_CONSUME, "['held']"}, 0);
}

static void on_user_event(void *self, const struct client_event *e)
{
    struct fuzzer *f = self;
    struct amqp_properties properties;
    if (e->kind == CLIENT_EVENT_OPENED) limit_prefetch(&f->user);
    if (e->kind != CLIENT_EVENT_DELIVERED) return;
    f->deliveries++;
    if (amqp_properties_decode(e->properties, &properties))
        run_fail(&f->run, "a consumer receives properties that cannot be decoded");
    uint64_t tag = e->method->basic_deliver.delivery_tag, choice = random_below(&f->run.random, 8);
    if (choice < 3) client_ack(f->user.client, APPLICATION_CHANNEL, tag, false);
    else if (choice < 7) client_nack(f->user.client, APPLICATION_CHANNEL, tag, choice < 5);
}

void fuzzer_clients_init(struct fuzzer *f)
{
    application_init(&f->holder, f->run.sites, on_holder_event, f);
    application_init(&f->user, f->run.sites, on_user_event, f);
}

void fuzzer_clients_send_any(struct fuzzer *f)
{
    const struct method_template *template = &methods[random_below(&f->run.random, sizeof methods / sizeof *methods)];
    if (f->user.is_open) send_template(&f->user, template, (unsigned)DRAW(&f->run.random, 0, 0, 8));
    else f->user.retry_ms = 0;
}
