#include "tests/sim/swarm/cancellations.h"

#include "base/mem.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "tests/sim/swarm/connection.h"
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/schedules.h"

enum { VHOST = 0, CLIENTS = 4, KEYS_PER_CLIENT = 10, QUEUES = 3, MESSAGES_MAX = 4000, FRAME_MAX = 4096 };
enum { REQUEST_GAP_MS = 12, FAULT_GAP_MS = 2500, LOAD_MS = 12000, CALM_MS = 10000, END_MS = 120000 };
enum request { NO_REQUEST, DECLARE, SCHEDULE, SEND, CANCEL, CANCEL_IN_TRANSACTION };

static const char *const queues[QUEUES] = {"scheduled-0", "scheduled-1", "scheduled-2"};

struct scheduled {
    uint64_t due_ms; /* at the earliest */
    bool must_arrive, must_not_arrive, has_arrived, had_first_delivery;
};

/* A key is given up once the outcome of a request is unknown, because that request may still take effect. */
struct key {
    unsigned name;
    struct scheduled *message; /* NULL: none waits */
};

struct client {
    struct load *load;
    struct connection connection;
    struct key keys[KEYS_PER_CLIENT];
    enum request request;
    struct key *key;           /* of the request */
    struct scheduled *message; /* that it schedules */
    uint64_t asked_ms;
};

struct load {
    struct swarm *s;
    struct client clients[CLIENTS], consumer;
    struct scheduled messages[MESSAGES_MAX];
    unsigned message_count, key_count, cancelled;
    bool is_declared;
};

/* --- The model --- */

static void give_up_key(struct client *c)
{
    if (c->key->message && c->request != SEND) c->key->message->must_arrive = false;
    *c->key = (struct key){++c->load->key_count};
}

static void on_confirmed(struct client *c)
{
    struct scheduled *old = c->key->message;
    if (c->request == SEND) return;
    if (!old && c->request != SCHEDULE) world_fail(c->load->s->w, "the cancellation of no message is confirmed");
    if (old) old->must_arrive = false;
    if (old) old->must_not_arrive = c->request != SCHEDULE || swarm_now_ms(c->load->s) < old->due_ms;
    c->load->cancelled += c->request != SCHEDULE;
    c->key->message = c->request == SCHEDULE ? c->message : NULL;
    if (c->key->message) c->key->message->must_arrive = true;
}

/* A publish that has timed out gets a nack too. */
static void on_answered(void *owner, bool is_confirmed)
{
    struct client *c = owner;
    struct swarm *s = c->load->s;
    const struct scheduled *old = c->key->message;
    if (is_confirmed) on_confirmed(c);
    else if (c->request == SCHEDULE || swarm_now_ms(s) - c->asked_ms >= s->w->session.publish_timeout_ms / 2) give_up_key(c);
    else if (old && swarm_now_ms(s) < old->due_ms) world_fail(s->w, "key %u is not found before its message is due", c->key->name);
    c->request = NO_REQUEST;
}

static void on_method(void *owner, const struct amqp_method *m)
{
    struct client *c = owner;
    if (amqp_method_number(m) != AMQP_TX_COMMIT_OK) return;
    if (c->request == DECLARE) c->load->is_declared = true;
    else on_confirmed(c);
    c->request = NO_REQUEST;
}

static void on_closed(void *owner)
{
    struct client *c = owner;
    if (c->request >= SCHEDULE) give_up_key(c);
    c->request = NO_REQUEST;
}

static void on_body(void *owner, uint64_t tag, struct slice body)
{
    struct client *c = owner;
    struct swarm *s = c->load->s;
    struct amqp_method ack = amqp_method_of(AMQP_BASIC_ACK);
    struct reader r = reader_of(body);
    uint32_t number = reader_le32(&r);
    ack.basic_ack.delivery_tag = tag;
    connection_send(&c->connection, OWNER_CHANNEL, &ack);
    if (number == MESSAGES_MAX) return;
    if (number > MESSAGES_MAX) {
        world_fail(s->w, "a cancellation is delivered as a message");
        return;
    }
    struct scheduled *m = &c->load->messages[number];
    bool is_first = !c->connection.incoming.seen.redelivered;
    if (swarm_now_ms(s) < m->due_ms) world_fail(s->w, "scheduled message %u is early", number);
    if (is_first && m->had_first_delivery) world_fail(s->w, "scheduled message %u is duplicated", number);
    m->had_first_delivery |= is_first;
    m->has_arrived = true;
}

static bool is_complete(const struct load *l)
{
    for (unsigned n = 0; n < l->message_count; n++)
        if (l->messages[n].must_arrive && !l->messages[n].has_arrived) return false;
    return true;
}

static void judge(const struct load *l)
{
    struct world *w = l->s->w;
    for (unsigned n = 0; n < l->message_count && !w->failed; n++) {
        const struct scheduled *m = &l->messages[n];
        if (m->must_arrive && !m->has_arrived) world_fail(w, "scheduled message %u is lost", n);
        if (m->must_not_arrive && m->has_arrived) world_fail(w, "scheduled message %u arrives although it was withdrawn", n);
    }
    if (!l->cancelled && !w->failed) world_fail(w, "no cancellation is confirmed");
}

/* --- The clients --- */

/* Closes `headers`. */
static void publish(struct client *c, uint16_t channel, unsigned queue, struct buf *headers, uint32_t number)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    struct buf properties = {0}, body = {0};
    m.basic_publish.routing_key = slice_str(queues[queue % QUEUES]);
    amqp_properties_encode(&properties, &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(headers)});
    buf_put_le32(&body, number);
    connection_send(&c->connection, channel, &m);
    amqp_header_put(&c->connection.input, channel, body.size, buf_slice(&properties));
    amqp_body_put(&c->connection.input, channel, buf_slice(&body), FRAME_MAX);
    buf_close(headers);
    buf_close(&properties);
    buf_close(&body);
}

static void declare(struct client *c)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    for (unsigned q = 0; q < QUEUES; q++) {
        m.queue_declare = (struct amqp_queue_declare){.queue = slice_str(queues[q]), .durable = true};
        connection_send(&c->connection, OWNER_CHANNEL, &m);
    }
    connection_send_empty(&c->connection, OWNER_CHANNEL, AMQP_TX_SELECT);
    connection_send_empty(&c->connection, OWNER_CHANNEL, AMQP_TX_COMMIT);
    c->request = DECLARE;
}

static void ask(struct client *c)
{
    struct load *l = c->load;
    struct random *random = l->s->random;
    struct buf headers = {0};
    /* A client often stays with its key, so that a request meets a short delay. */
    if (!c->key || random_percent(random, 50)) c->key = &c->keys[random_below(random, KEYS_PER_CLIENT)];
    c->request = DRAW(random, SCHEDULE, SCHEDULE, SEND, CANCEL, CANCEL_IN_TRANSACTION, CANCEL_IN_TRANSACTION);
    if (!c->key->message && random_percent(random, 95)) c->request = SCHEDULE;
    c->asked_ms = swarm_now_ms(l->s);
    const char *header = c->request == SCHEDULE ? "x-schedule-key" : c->request == SEND ? "x-schedule-send" : "x-schedule-cancel";
    amqp_table_put_integer(&headers, header, c->key->name);
    if (c->request == SEND && c->key->message) c->key->message->due_ms = 0;
    if (c->request == SCHEDULE) {
        int64_t delay_ms = random_percent(random, 50) ? (int64_t)random_below(random, 80) : DRAW(random, 500, 1500, 4000);
        amqp_table_put_integer(&headers, "x-opt-delivery-delay", delay_ms);
        c->message = &l->messages[l->message_count];
        c->message->due_ms = model_due_ms(&l->s->history, c->asked_ms, delay_ms);
        publish(c, PUBLISH_CHANNEL, c->key->name, &headers, l->message_count++);
    } else if (c->request != CANCEL_IN_TRANSACTION) {
        publish(c, PUBLISH_CHANNEL, c->key->name, &headers, UINT32_MAX);
    } else {
        connection_send_empty(&c->connection, OWNER_CHANNEL, AMQP_TX_SELECT);
        for (unsigned q = 0; q < QUEUES; q++) publish(c, OWNER_CHANNEL, q, &(struct buf){0}, MESSAGES_MAX);
        publish(c, OWNER_CHANNEL, c->key->name, &headers, UINT32_MAX);
        connection_send_empty(&c->connection, OWNER_CHANNEL, AMQP_TX_COMMIT);
    }
}

static void tick_clients(struct load *l, bool asks)
{
    for (struct client *c = l->clients; c < l->clients + CLIENTS; c++) {
        connection_tick(&c->connection);
        if (!asks || !c->connection.ready || c->request || l->message_count == MESSAGES_MAX) continue;
        if (!l->is_declared) declare(c);
        else if (!random_below(l->s->random, REQUEST_GAP_MS)) ask(c);
    }
    connection_tick(&l->consumer.connection);
    if (!l->is_declared || !l->consumer.connection.ready || l->consumer.request) return;
    l->consumer.request = DECLARE;
    for (unsigned q = 0; q < QUEUES; q++) {
        struct amqp_method consume = amqp_method_of(AMQP_BASIC_CONSUME);
        consume.basic_consume.queue = slice_str(queues[q]);
        connection_send(&l->consumer.connection, OWNER_CHANNEL, &consume);
    }
}

static void init_client(struct load *l, struct client *c)
{
    static const struct connection_handlers handlers = {.method = on_method, .body = on_body, .answered = on_answered, .closed = on_closed};
    c->load = l;
    for (unsigned k = 0; k < KEYS_PER_CLIENT; k++) c->keys[k].name = ++l->key_count;
    connection_init(&c->connection, l->s, VHOST, &handlers, c);
}

void cancellations_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    struct load *l = mem_zalloc(sizeof *l);
    uint64_t fault_ms = FAULT_GAP_MS, end_ms = LOAD_MS + CALM_MS;
    struct schedule_load *schedules = schedule_load_create(s);
    l->s = s;
    init_client(l, &l->consumer);
    for (unsigned i = 0; i < CLIENTS; i++) init_client(l, &l->clients[i]);
    for (uint64_t ms = 0; !s->w->failed && ms < END_MS && ms < end_ms; ms++) {
        if (ms == fault_ms && ms < LOAD_MS) {
            faults_inject(s->faults, (enum fault)DRAW(s->random, FAULT_KILL, FAULT_KILL, FAULT_LEADER_TRANSFER, FAULT_BROKEN_CONNECTION,
                                                      FAULT_POWER_CUT, FAULT_CLUSTER_RESTART));
            fault_ms += 1 + random_below(s->random, UINT64_C(2) * FAULT_GAP_MS);
        }
        /* Whatever still waits must get its chance to arrive, and to be acknowledged. */
        if (ms + 1 == end_ms && (!is_complete(l) || !schedule_load_is_over(schedules) || !faults_are_over(s->faults) || health_backlog(s)))
            end_ms += CALM_MS;
        tick_clients(l, ms < LOAD_MS);
        schedule_load_tick(schedules, ms < LOAD_MS);
        tick(s);
    }
    for (unsigned i = 0; i < CLIENTS; i++) connection_close(&l->clients[i].connection);
    connection_close(&l->consumer.connection);
    schedule_load_destroy(schedules);
    judge(l);
    mem_free(l);
}
