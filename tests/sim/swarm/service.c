#include "tests/sim/swarm/service.h"

#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, STALL_MS = 60000 };
enum step { STEP_DECLARE, STEP_PUBLISH, STEP_GET, STEP_DELETE, STEP_DONE };

static const char *const verbs[STEP_DONE] = {"declare", "publish to", "consume from", "delete"};

/* Each step is taken for all queues before the next one, so that the queues are spread over the groups. */
struct probe {
    struct connection connection;
    enum step step;
    unsigned queue;
    char name[sizeof "probe-255-4294967295"]; /* of that queue, and the body of its message */
    bool awaits_reply;
    uint64_t progress_ms;
};

static void advance(struct probe *p)
{
    p->queue = (p->queue + 1) % p->connection.s->plan.groups;
    if (!p->queue) p->step++;
    p->awaits_reply = false;
    p->progress_ms = swarm_now_ms(p->connection.s);
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct probe *p = owner;
    unsigned method = amqp_method_number(m);
    if (method == AMQP_QUEUE_DECLARE_OK || method == AMQP_TX_COMMIT_OK || method == AMQP_QUEUE_DELETE_OK) advance(p);
    if (method == AMQP_BASIC_GET_EMPTY) p->awaits_reply = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct probe *p = owner;
    (void)tag;
    if (!slice_is(body, p->name)) world_fail(p->connection.s->w, "the queue %s delivers another message", p->name);
    advance(p);
}

static void on_closed(void *owner)
{
    ((struct probe *)owner)->awaits_reply = false;
}

static void publish(struct connection *c, struct slice name)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    m.basic_publish.routing_key = name;
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(c, OWNER_CHANNEL, &m);
    wire_put_content(&c->input, OWNER_CHANNEL, name);
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
}

static void request(struct probe *p)
{
    struct connection *c = &p->connection;
    snprintf(p->name, sizeof p->name, "probe-%u-%u", c->only_node, p->queue);
    struct slice name = slice_str(p->name);
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE);
    struct amqp_method get = amqp_method_of(AMQP_BASIC_GET);
    struct amqp_method delete = amqp_method_of(AMQP_QUEUE_DELETE);
    declare.queue_declare = (struct amqp_queue_declare){.queue = name, .durable = true};
    get.basic_get.queue = delete.queue_delete.queue = name;
    if (p->step == STEP_DECLARE) connection_send(c, OWNER_CHANNEL, &declare);
    if (p->step == STEP_PUBLISH) publish(c, name);
    if (p->step == STEP_GET) connection_send(c, OWNER_CHANNEL, &get);
    if (p->step == STEP_DELETE) connection_send(c, OWNER_CHANNEL, &delete);
    p->awaits_reply = true;
}

static void check_node(struct swarm *s, const struct sim_node *n, void (*tick)(struct swarm *s))
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct probe p = {.progress_ms = swarm_now_ms(s)};
    connection_init(&p.connection, s, VHOST, &handlers, &p);
    p.connection.only_node = n->id;
    while (!s->w->failed && !n->removed && p.step != STEP_DONE) {
        if (swarm_now_ms(s) > p.progress_ms + STALL_MS)
            world_fail(s->w, "node %u does not serve again: a client cannot %s a queue", n->id, verbs[p.step]);
        if (p.connection.ready && !p.awaits_reply) request(&p);
        connection_tick(&p.connection);
        tick(s);
    }
    connection_close(&p.connection);
}

void service_check(struct swarm *s, void (*tick)(struct swarm *s))
{
    world_say(s->w, "the check of service begins");
    for (uint8_t id = 1; id <= s->w->node_count; id++)
        if (!s->w->nodes[id]->witness) check_node(s, s->w->nodes[id], tick);
}
