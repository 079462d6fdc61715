#include "tests/sim/swarm/held_queue.h"

#include "node/formats/message/table.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/wire.h"

enum { VHOST = 0, OLD_TTL_MS = 30000, OUTAGE_MS = 33000, NEW_MESSAGES = 20, GAP_MS = 300, STALL_MS = 120000 };

static const char queue_name[] = "held";
static const char new_expiration[] = "1500";

struct held_queue {
    struct swarm *s;
    struct connection connection;
    bool is_waiting, is_consuming;
    bool is_after_outage;
    unsigned stored;   /* Message 0 is the old one. */
    uint64_t next_ms;  /* of the next request */
    uint32_t received; /* a bit for each message */
};

static void on_method(void *owner, const struct amqp_method *m)
{
    struct held_queue *h = owner;
    if (amqp_method_number(m) == AMQP_TX_COMMIT_OK) h->stored++;
    else if (amqp_method_number(m) == AMQP_BASIC_CONSUME_OK) h->is_consuming = true;
    else return;
    h->is_waiting = false;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct held_queue *h = owner;
    (void)tag;
    if (body.size == 1 && body.data[0] && body.data[0] <= NEW_MESSAGES) h->received |= 1U << body.data[0];
    else world_fail(h->s->w, "a message that expired during the outage is delivered");
}

static void on_closed(void *owner)
{
    struct held_queue *h = owner;
    h->is_waiting = h->is_consuming = false;
}

static void declare(struct connection *c)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    amqp_table_put_integer(&arguments, "x-message-ttl", OLD_TTL_MS);
    m.queue_declare = (struct amqp_queue_declare){
        .queue = slice_str(queue_name), .durable = true, .arguments = buf_slice(&arguments)};
    connection_send(c, OWNER_CHANNEL, &m);
    buf_close(&arguments);
}

static void publish(struct held_queue *h)
{
    struct connection *c = &h->connection;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    uint8_t number = (uint8_t)h->stored;
    m.basic_publish.routing_key = slice_str(queue_name);
    if (!number) declare(c);
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send(c, OWNER_CHANNEL, &m);
    if (number) wire_put_expiring(&c->input, OWNER_CHANNEL, slice_of(&number, 1), new_expiration);
    else wire_put_content(&c->input, OWNER_CHANNEL, slice_of(&number, 1));
    connection_send_empty(c, OWNER_CHANNEL, AMQP_TX_COMMIT);
}

static void send_request(struct held_queue *h)
{
    struct amqp_method consume = amqp_method_of(AMQP_BASIC_CONSUME);
    consume.basic_consume.queue = slice_str(queue_name);
    consume.basic_consume.no_ack = true;
    if (h->is_after_outage && !h->is_consuming) connection_send(&h->connection, OWNER_CHANNEL, &consume);
    else publish(h);
    h->is_waiting = true;
    h->next_ms = swarm_now_ms(h->s) + GAP_MS;
}

static void begin_outage(struct held_queue *h)
{
    const struct world *w = h->s->w;
    for (uint8_t id = 1; id <= w->node_count; id++) {
        node_die(w->nodes[id], DEATH_OF_PROCESS);
        w->nodes[id]->start_at_ms = swarm_now_ms(h->s) + OUTAGE_MS;
    }
    h->is_after_outage = true;
}

void held_queue_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .closed = on_closed};
    struct held_queue h = {.s = s};
    connection_init(&h.connection, s, VHOST, &handlers, &h);
    for (unsigned ms = 0; !s->w->failed && __builtin_popcount(h.received) < NEW_MESSAGES; ms++) {
        if (h.stored && !h.is_after_outage) begin_outage(&h);
        if (h.connection.ready && !h.is_waiting && h.stored <= NEW_MESSAGES && swarm_now_ms(s) >= h.next_ms)
            send_request(&h);
        connection_tick(&h.connection);
        tick(s);
        if (ms == STALL_MS)
            world_fail(s->w, "a waiting consumer gets only %d of %d new messages", __builtin_popcount(h.received),
                       NEW_MESSAGES);
    }
    connection_close(&h.connection);
}
