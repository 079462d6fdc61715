#include "tests/sim/swarm/new_bindings.h"

#include "router/members.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, FAULT_MIN_MS = 1000, FAULT_MAX_MS = 4000, BIND_WITHIN_MS = 600, POLL_MS = 50, SETTLE_MS = 150000 };
enum { SLOW_BYTES_PER_MS = 1 };

enum handicap { FROZEN, FROZEN_AND_CUT_OFF, CUT_OFF, DEAF, DISCONNECTED, SLOW_NETWORK, HANGING_DISK, HANDICAPS };
static const char *const fault_names[HANDICAPS] = {
    "frozen",       "frozen and cut off",    "cut off", "cut off in one direction", "disconnected and cut off",
    "behind a slow network", "waiting for its disk"};

static const char exchange[] = "amq.direct", key[] = "new-bindings", old_queue[] = "bound-before", new_queue[] = "bound-later";

struct client {
    struct connection connection;
    unsigned reply; /* the last method that it has received; 0: none since its request */
    bool is_closed;
};

struct check {
    struct swarm *s;
    void (*tick)(struct swarm *s);
    struct client binder, publisher;
    struct sim_node *behind;
    enum handicap fault;
    uint64_t heal_ms; /* 0: no fault is in force */
    bool was_alone;   /* The node had the old queue's only replica, which must stay available without the meta group. */
};

static void on_method(void *owner, const struct amqp_method *m)
{
    ((struct client *)owner)->reply = amqp_method_number(m);
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    (void)tag, (void)body;
    ((struct client *)owner)->reply = AMQP_BASIC_GET_OK;
}

static void on_closed(void *owner)
{
    ((struct client *)owner)->is_closed = true;
}

static void set_network(const struct check *c, bool is_faulty)
{
    struct world *w = c->s->w;
    bool cuts = c->fault >= FROZEN_AND_CUT_OFF && c->fault <= DISCONNECTED;
    for (uint8_t id = 1; id <= w->node_count; id++) {
        if (id == c->behind->id) continue;
        if (is_faulty && c->fault == DISCONNECTED) net_break(w, id, c->behind->id);
        if (is_faulty && c->fault == SLOW_NETWORK) net_slow(w, id, c->behind->id, SLOW_BYTES_PER_MS, c->heal_ms);
        if (cuts) net_cut(w, id, c->behind->id, c->fault == DEAF, is_faulty);
    }
}

static void begin_fault(struct check *c)
{
    c->heal_ms = swarm_now_ms(c->s) + FAULT_MIN_MS + random_below(c->s->random, FAULT_MAX_MS - FAULT_MIN_MS);
    world_say(c->s->w, "node %u is %s", c->behind->id, fault_names[c->fault]);
    if (c->fault == FROZEN || c->fault == FROZEN_AND_CUT_OFF) c->behind->paused_until_ms = c->heal_ms;
    if (c->fault == HANGING_DISK) c->behind->hang_until_ms = c->heal_ms;
    set_network(c, true);
}

static bool has_only_replica(const struct check *c)
{
    const struct topology *t = node_topology(c->behind);
    const struct queue_record *queue = topology_queue(t, slice_str(plan_vhost_name(VHOST)), slice_str(old_queue));
    const struct placed *placed = queue ? topology_placed(t, queue->group) : NULL;
    return placed && placed->count == 1 && placed->nodes[0] == c->behind->member;
}

static void step(struct check *c)
{
    connection_tick(&c->binder.connection);
    connection_tick(&c->publisher.connection);
    c->tick(c->s);
    if (!c->heal_ms) return;
    c->was_alone |= c->fault >= CUT_OFF && c->fault <= SLOW_NETWORK && has_only_replica(c);
    if (swarm_now_ms(c->s) < c->heal_ms) return;
    set_network(c, false);
    c->heal_ms = 0;
}

static void pass_time(struct check *c, uint64_t ms)
{
    for (; ms && !c->s->w->failed; ms--) step(c);
}

/* Returns the reply, or 0 if the connection has ended. */
static unsigned await_reply(struct check *c, struct client *client, unsigned wanted, unsigned or_else)
{
    client->reply = 0;
    client->is_closed = false;
    for (uint64_t ms = 0; !c->s->w->failed && !client->is_closed; ms++) {
        if (client->reply == wanted || client->reply == or_else) return client->reply;
        if (ms == SETTLE_MS) world_fail(c->s->w, "a client gets no reply after node %u was %s", c->behind->id, fault_names[c->fault]);
        step(c);
    }
    return 0;
}

static void await_connection(struct check *c, const struct client *client)
{
    for (uint64_t ms = 0; !c->s->w->failed && !client->connection.ready; ms++) {
        if (ms == SETTLE_MS) world_fail(c->s->w, "a client cannot connect to node %u", client->connection.only_node);
        step(c);
    }
}

static unsigned call(struct check *c, const struct amqp_method *m, unsigned wanted, unsigned or_else)
{
    await_connection(c, &c->binder);
    if (c->s->w->failed) return 0;
    connection_send(&c->binder.connection, OWNER_CHANNEL, m);
    return await_reply(c, &c->binder, wanted, or_else);
}

static bool declare(struct check *c, const char *queue)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare = (struct amqp_queue_declare){.queue = slice_str(queue), .durable = true};
    return call(c, &m, AMQP_QUEUE_DECLARE_OK, AMQP_QUEUE_DECLARE_OK);
}

static bool bind_queue(struct check *c, const char *queue)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
    m.queue_bind = (struct amqp_queue_bind){.queue = slice_str(queue), .exchange = slice_str(exchange), .routing_key = slice_str(key)};
    return call(c, &m, AMQP_QUEUE_BIND_OK, AMQP_QUEUE_BIND_OK);
}

/* Returns true if the message is confirmed. */
static bool publish(struct check *c)
{
    struct connection *connection = &c->publisher.connection;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    m.basic_publish = (struct amqp_basic_publish){.exchange = slice_str(exchange), .routing_key = slice_str(key)};
    await_connection(c, &c->publisher);
    if (c->s->w->failed) return false;
    connection_send_empty(connection, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(connection, OWNER_CHANNEL, &m);
    wire_put_content(&connection->input, OWNER_CHANNEL, slice_str(key));
    connection_send_empty(connection, OWNER_CHANNEL, AMQP_TX_COMMIT);
    return await_reply(c, &c->publisher, AMQP_TX_COMMIT_OK, AMQP_TX_COMMIT_OK);
}

/* A get whose connection ends may have taken the message. */
static void await_message(struct check *c)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_GET);
    m.basic_get = (struct amqp_basic_get){.queue = slice_str(new_queue), .no_ack = true};
    uint64_t until_ms = swarm_now_ms(c->s) + ((uint64_t)FAULT_MAX_MS * 2);
    while (call(c, &m, AMQP_BASIC_GET_OK, AMQP_BASIC_GET_EMPTY) == AMQP_BASIC_GET_EMPTY) {
        if (swarm_now_ms(c->s) > until_ms)
            world_fail(c->s->w, "node %u, which was %s, confirmed a message that missed a binding made before its publish",
                       c->behind->id, fault_names[c->fault]);
        pass_time(c, POLL_MS);
    }
}

/* Returns a server other than `except`, or NULL. */
static struct sim_node *draw_server(struct swarm *s, const struct sim_node *except)
{
    uint64_t first = random_below(s->random, s->w->node_count);
    for (uint64_t i = first; i < first + s->w->node_count; i++) {
        struct sim_node *n = s->w->nodes[(i % s->w->node_count) + 1];
        if (!n->removed && !n->witness && n != except) return n;
    }
    return NULL;
}

void new_bindings_check(struct swarm *s, void (*tick)(struct swarm *s))
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct check c = {.s = s, .tick = tick, .behind = draw_server(s, NULL)};
    const struct sim_node *other = draw_server(s, c.behind);
    if (!other) return;
    c.fault = random_below(s->random, HANDICAPS);
    connection_init(&c.binder.connection, s, VHOST, &handlers, &c.binder);
    connection_init(&c.publisher.connection, s, VHOST, &handlers, &c.publisher);
    c.binder.connection.only_node = other->id;
    c.publisher.connection.only_node = c.behind->id;
    /* The first message makes the node hold a lease when the fault begins. */
    if (declare(&c, old_queue) && declare(&c, new_queue) && bind_queue(&c, old_queue) && publish(&c)) {
        begin_fault(&c);
        pass_time(&c, random_below(s->random, 2) * random_below(s->random, BIND_WITHIN_MS));
        if (bind_queue(&c, new_queue) && publish(&c) && !c.was_alone) await_message(&c);
    }
    while (c.heal_ms && !s->w->failed) step(&c);
    connection_close(&c.binder.connection);
    connection_close(&c.publisher.connection);
    health_mark_logs(s);
    for (uint64_t ms = 0; !s->w->failed && (health_replica_lags(s) || !s->history.healthy); ms++) {
        tick(s);
        if (ms == SETTLE_MS) world_fail(s->w, "node %u does not catch up after it was %s", c.behind->id, fault_names[c.fault]);
    }
}
