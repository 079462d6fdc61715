#include "tests/sim/swarm/retry_loop.h"

#include "node/formats/message/table.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, SERVICES_MAX = 5, MESSAGES_MAX = 250, BODY_BYTES = 4000, PREFETCH = 3 };
enum { SOURCE_TTL_MS = 3000, RETRY_TTL_MS = 1000, OUTAGE_MS = 20000, RECOVERY_MS = 60000 };

struct client {
    struct retry_loop *loop;
    struct connection connection;
    bool has_asked; /* on this connection; for the publisher, until the reply */
    bool has_received[MESSAGES_MAX];
};

struct retry_loop {
    struct swarm *s;
    struct client publisher, services[SERVICES_MAX];
    unsigned service_count, stored;
    bool is_declared, services_work;
};

static const char *const service_queues[SERVICES_MAX] = {"service-0", "service-1", "service-2", "service-3",
                                                         "service-4"};
static const char *const retry_queues[SERVICES_MAX] = {"retry-0", "retry-1", "retry-2", "retry-3", "retry-4"};

static void on_method(void *owner, const struct amqp_method *m)
{
    struct client *c = owner;
    if (amqp_method_number(m) != AMQP_TX_COMMIT_OK) return;
    c->loop->stored += c->loop->is_declared;
    c->loop->is_declared = true;
    c->has_asked = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct client *c = owner;
    struct retry_loop *l = c->loop;
    struct amqp_method m = amqp_method_of(l->services_work ? AMQP_BASIC_ACK : AMQP_BASIC_REJECT);
    if (body.size != BODY_BYTES || memcmp(body.data, body.data + 1, body.size - 1) != 0 ||
        body.data[0] >= MESSAGES_MAX) {
        world_fail(l->s->w, "a service receives a body that nobody has published");
    } else if (l->services_work) {
        m.basic_ack.delivery_tag = tag;
        c->has_received[body.data[0]] = true;
    } else {
        m.basic_reject.delivery_tag = tag;
    }
    connection_send(&c->connection, OWNER_CHANNEL, &m);
}

static void on_closed(void *owner)
{
    ((struct client *)owner)->has_asked = false;
}

static void declare_queue(struct connection *c, const char *name, unsigned ttl_ms, const char *exchange,
                          const char *key)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    if (ttl_ms) amqp_table_put_integer(&arguments, "x-message-ttl", ttl_ms);
    amqp_table_put_string(&arguments, "x-dead-letter-exchange", slice_str(exchange));
    amqp_table_put_string(&arguments, "x-dead-letter-routing-key", slice_str(key));
    m.queue_declare =
        (struct amqp_queue_declare){.queue = slice_str(name), .durable = true, .arguments = buf_slice(&arguments)};
    connection_send(c, OWNER_CHANNEL, &m);
    buf_close(&arguments);
}

static void declare(const struct retry_loop *l, struct connection *c)
{
    declare_queue(c, "source", SOURCE_TTL_MS, "amq.fanout", "");
    for (unsigned i = 0; i < l->service_count; i++) {
        struct amqp_method bind = amqp_method_of(AMQP_QUEUE_BIND);
        declare_queue(c, service_queues[i], 0, "", retry_queues[i]);
        declare_queue(c, retry_queues[i], RETRY_TTL_MS, "", service_queues[i]);
        bind.queue_bind.queue = slice_str(service_queues[i]);
        bind.queue_bind.exchange = slice_str("amq.fanout");
        connection_send(c, OWNER_CHANNEL, &bind);
    }
}

static void publish(const struct retry_loop *l, struct connection *c)
{
    uint8_t body[BODY_BYTES];
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    memset(body, (int)l->stored, sizeof body);
    m.basic_publish.routing_key = slice_str("source");
    connection_send(c, OWNER_CHANNEL, &m);
    wire_put_content(&c->input, OWNER_CHANNEL, slice_of(body, sizeof body));
}

static bool takes_turn(struct client *c)
{
    if (!c->connection.ready || c->has_asked) return false;
    return c->has_asked = true;
}

static void tick_clients(struct retry_loop *l)
{
    struct connection *c = &l->publisher.connection;
    if (!l->services_work && l->stored < MESSAGES_MAX && takes_turn(&l->publisher)) {
        connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
        if (l->is_declared) publish(l, c);
        else declare(l, c);
        connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
    }
    connection_tick(c);
    for (unsigned i = 0; l->is_declared && i < l->service_count; i++) {
        c = &l->services[i].connection;
        connection_tick(c);
        if (!takes_turn(&l->services[i])) continue;
        struct amqp_method qos = amqp_method_of(AMQP_BASIC_QOS), consume = amqp_method_of(AMQP_BASIC_CONSUME);
        qos.basic_qos.prefetch_count = PREFETCH;
        consume.basic_consume.queue = slice_str(service_queues[i]);
        connection_send(c, OWNER_CHANNEL, &qos);
        connection_send(c, OWNER_CHANNEL, &consume);
    }
}

static const char *unfinished(const struct retry_loop *l)
{
    if (!l->stored) return "the retry loop gets no message";
    for (unsigned i = 0; i < l->service_count; i++)
        if (memchr(l->services[i].has_received, false, l->stored)) return "a service does not get its dead letters";
    if (filling_has_alarm(l->s->w)) return "the disk alarm outlasts the retry loop";
    /* Nodes that are down have no alarm either. */
    return faults_are_over(l->s->faults) ? NULL : "the cluster does not become healthy after the retry loop";
}

static void init_client(struct retry_loop *l, struct client *c)
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    c->loop = l;
    connection_init(&c->connection, l->s, VHOST, &handlers, c);
}

void retry_loop_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    struct retry_loop l = {.s = s, .service_count = 1 + (unsigned)random_below(s->random, SERVICES_MAX)};
    uint64_t restart_ms = random_below(s->random, UINT64_C(2) * OUTAGE_MS);
    init_client(&l, &l.publisher);
    for (unsigned i = 0; i < l.service_count; i++) init_client(&l, &l.services[i]);
    world_say(s->w, "%u services begin to reject their messages", l.service_count);
    for (uint64_t ms = 0; !s->w->failed && (!l.services_work || unfinished(&l)); ms++) {
        if (ms == restart_ms) faults_inject(s->faults, FAULT_CLUSTER_RESTART);
        l.services_work = ms >= OUTAGE_MS;
        if (ms > OUTAGE_MS + RECOVERY_MS) world_fail(s->w, "%s", unfinished(&l));
        tick_clients(&l);
        tick(s);
    }
    connection_close(&l.publisher.connection);
    for (unsigned i = 0; i < l.service_count; i++) connection_close(&l.services[i].connection);
}
