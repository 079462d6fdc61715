#include "tests/sim/swarm/pressure.h"

#include "node/formats/amqp/frame.h"
#include "tests/sim/swarm/wire.h"

enum { STALL_MS = 120000 };

bool pressure_is_running(const struct pressure *p)
{
    return !p->s->w->failed && !p->is_interrupted;
}

bool pressure_waits(struct pressure *p, bool is_done, const char *failure)
{
    if (is_done || !pressure_is_running(p)) {
        p->step_ms = 0;
        return false;
    }
    pressure_files_tick(p);
    p->tick(p->s);
    if (++p->step_ms == STALL_MS) world_fail(p->s->w, "%s", failure);
    return pressure_is_running(p);
}

void pressure_tick(struct pressure *p, struct greedy_client *c)
{
    if (pressure_is_running(p)) greedy_client_tick(c, p->s, p->shard);
}

bool pressure_all(struct pressure *p, bool (*condition)(const struct greedy_client *c))
{
    bool is_met = true;
    for (struct greedy_client *c = p->clients; c < p->clients + PRESSURE_CLIENTS; c++) {
        pressure_tick(p, c);
        is_met &= condition(c);
        if (p->step_ms == STALL_MS - 1 && !condition(c))
            printf("the %s client %s is still waiting\n", c->protocol->name, c->name);
    }
    return is_met;
}

/* Sends the frames in a transaction, again on each new connection, and frees them. */
static void commit(struct pressure *p, struct buf *frames)
{
    struct greedy_client *c = &p->publisher;
    *c = (struct greedy_client){greedy_protocols, .only_connects = true, .awaited = GREEDY_COMMIT_OK};
    while (pressure_waits(p, c->has_seen, "a transaction of the overload is not committed")) {
        bool is_new = !c->socket.node;
        pressure_tick(p, c);
        if (!is_new || !c->socket.node) continue;
        greedy_client_send(c, AMQP_TX_SELECT);
        buf_put_slice(&c->socket.input, buf_slice(frames));
        greedy_client_send(c, AMQP_TX_COMMIT);
    }
    greedy_client_disconnect(c);
    buf_close(frames);
}

static bool has_session(const struct greedy_client *c)
{
    return c->protocol->source != GREEDY_SESSION || c->received_bytes >= GREEDY_MQTT_SUBSCRIBED_BYTES;
}

void pressure_create_clients(struct pressure *p, const char *prefix, unsigned protocols)
{
    struct buf frames = {0};
    for (unsigned i = 0; i <= PRESSURE_CLIENTS; i++) {
        struct greedy_client *c = i < PRESSURE_CLIENTS ? &p->clients[i] : &p->worker;
        *c = (struct greedy_client){&greedy_protocols[c == &p->worker ? 0 : i % protocols], .has_own_topic = true,
                                    .has_prefetch = true, .without_acks = c == &p->worker};
        snprintf(c->name, sizeof c->name, "%s-%u", prefix, i);
        greedy_client_put_source(c, &frames);
    }
    commit(p, &frames);
    while (pressure_waits(p, pressure_all(p, has_session), "a greedy MQTT client cannot subscribe")) continue;
    pressure_disconnect(p);
}

void pressure_publish(struct pressure *p, const struct greedy_client *to, struct slice body, unsigned count)
{
    struct buf frames = {0};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    m.basic_publish.exchange = slice_str("amq.topic");
    m.basic_publish.routing_key = slice_str(to->name);
    while (count--) {
        amqp_method_put(&frames, 1, &m);
        wire_put_persistent(&frames, 1, body);
    }
    commit(p, &frames);
}

void pressure_disconnect(struct pressure *p)
{
    for (unsigned i = 0; i < PRESSURE_CLIENTS; i++) greedy_client_disconnect(&p->clients[i]);
    greedy_client_disconnect(&p->worker);
    greedy_client_disconnect(&p->publisher);
}
