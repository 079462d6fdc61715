#include "tests/sim/swarm/connection.h"

#include "node/formats/amqp/frame.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp/session/session.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/quota.h"
#include "router/members.h"
#include "tests/sim/swarm/wire.h"

enum { RECONNECT_MS = 60, HANDSHAKE_TIMEOUT_MS = 5000, SLOW_READ_GAP_MS = 60 };

void connection_init(struct connection *c, struct swarm *s, unsigned vhost, const struct connection_handlers *handlers,
                     void *owner)
{
    *c = (struct connection){.s = s, .vhost = vhost, .handlers = handlers, .owner = owner};
}

void connection_close(struct connection *c)
{
    connection_drop(c);
    buf_close(&c->input);
    buf_close(&c->body);
    mem_free(c->publishes);
}

void connection_send(struct connection *c, uint16_t channel, const struct amqp_method *method)
{
    amqp_method_put(&c->input, channel, method);
}

void connection_send_empty(struct connection *c, uint16_t channel, unsigned number)
{
    struct amqp_method method = amqp_method_of(number);
    connection_send(c, channel, &method);
}

void connection_drop(struct connection *c)
{
    if (!c->node) return;
    world_say(c->s->w, "connection %u ends", c->number);
    session_abandon(c->session);
    session_destroy(c->session);
    stomp_gateway_close(&c->gateway);
    amqp10_gateway_close(&c->amqp10);
    broker_connection_close(c->broker);
    list_remove(&c->link);
    c->node = 0;
    c->ready = c->closing = c->blocked = c->has_published = c->reads_slowly = c->is_transactional = false;
    c->retry_ms = swarm_soon_ms(c->s, RECONNECT_MS);
    buf_clear(&c->input);
    if (c->handlers->closed) c->handlers->closed(c->owner);
    c->publish_count = c->first_unconfirmed = 0;
}

void connection_goodbye(struct connection *c)
{
    if (!c->ready) return;
    connection_send_empty(c, 0, AMQP_CONNECTION_CLOSE);
    c->ready = false;
    c->closing = true;
}

static void ignore_event(void *arg)
{
    (void)arg; /* every connection is polled each millisecond */
}

static void dial(struct connection *c)
{
    struct world *w = c->s->w;
    struct sim_node *n = w->nodes[c->only_node ? c->only_node : 1 + random_below(c->s->random, w->node_count)];
    c->retry_ms = swarm_soon_ms(c->s, RECONNECT_MS);
    if (!node_site_serves(n) || n->stop_at_ms || !node_group(n, 0) || (n->generation && !node_serves(n))) return;
    c->node = n->id;
    c->shard = (uint16_t)random_below(c->s->random, n->shard_count);
    c->number = ++c->s->connection_count;
    c->opened_ms = w->now_ms;
    c->broker = broker_connection_open(engine_broker(n->shards[c->shard].engine));
    char name[sizeof "4294967295"];
    snprintf(name, sizeof name, "%u", c->number);
    const struct backend *backend = broker_connection_backend(c->broker);
    c->speaks_amqp10 = c->may_speak_amqp10;
    c->gateway.is_exclusive = c->number % 3 == 0;
    if (c->speaks_amqp10)
        c->session =
            amqp10_gateway_open(&c->amqp10, &w->session, backend, c->number, plan_vhost_name(c->vhost), w->now_ms);
    else if (c->speaks_stomp)
        c->session = stomp_gateway_open(&c->gateway, &w->session, backend, name, plan_vhost_name(c->vhost), w->now_ms);
    else c->session = session_create(&w->session, backend, name, true, w->now_ms);
    broker_connection_attach(c->broker, c->session, ignore_event, c);
    list_append(&c->s->connections, &c->link);
    if (!c->speaks_stomp && !c->speaks_amqp10) amqp_protocol_header_put(&c->input);
    world_say(w, "connection %u goes to node %u", c->number, c->node);
}

/* --- publishing --- */

static void await_confirm(struct connection *c, struct message *message, bool is_decision)
{
    c->publishes = mem_grow(c->publishes, &c->publish_capacity, c->publish_count + 1, sizeof *c->publishes);
    c->publishes[c->publish_count++] = (struct unconfirmed){message, is_decision};
}

void connection_publish(struct connection *c, struct message *m)
{
    if (!m->attempts++) m->sent_ms = swarm_now_ms(c->s);
    m->connection = c->number;
    c->has_published = true;
    if (c->speaks_stomp) m->mandatory = false; /* STOMP cannot return a message. */
    if (c->speaks_amqp10) m->mandatory = true; /* AMQP 1.0 always does, as the outcome "released". */
    wire_put_message(&c->input, c->is_transactional ? OWNER_CHANNEL : PUBLISH_CHANNEL, m, c->s->w->session.frame_max);
    if (!c->is_transactional) await_confirm(c, m, false);
    world_say(c->s->w, "connection %u publishes message %u", c->number, m->id);
}

void connection_decide(struct connection *c, struct message *m)
{
    if (!m->half.attempts++) m->half.sent_ms = swarm_now_ms(c->s);
    wire_put_decision(&c->input, PUBLISH_CHANNEL, m);
    await_confirm(c, m, true);
}

size_t connection_unconfirmed(const struct connection *c)
{
    return c->publish_count - c->first_unconfirmed;
}

static void record_answer(struct connection *c, struct unconfirmed publish, bool acked)
{
    struct message *m = publish.message;
    world_say(c->s->w, "%smessage %u is %s", publish.is_decision ? "the decision for " : "", m->id,
              acked ? "confirmed" : "nacked");
    if (publish.is_decision && acked) m->half.acked_ms = swarm_now_ms(c->s);
    else if (publish.is_decision) m->half.nacked = true;
    else if (acked) m->confirmed_ms = swarm_now_ms(c->s);
    else m->nacked = true;
    if (acked && !publish.is_decision && c->handlers->confirmed) c->handlers->confirmed(c->owner, m);
    if (!acked && !publish.is_decision && c->handlers->nacked) c->handlers->nacked(c->owner, m);
}

static void on_confirm(struct connection *c, uint64_t tag, bool multiple, bool acked)
{
    if (c->handlers->answered) {
        c->handlers->answered(c->owner, acked);
        return;
    }
    if (!tag || tag > c->publish_count) {
        world_fail(c->s->w, "connection %u got a confirm for a publish that it has not made", c->number);
        return;
    }
    for (size_t i = multiple ? c->first_unconfirmed : tag - 1; i < tag; i++) {
        struct unconfirmed publish = c->publishes[i];
        c->publishes[i].message = NULL;
        if (publish.message) record_answer(c, publish, acked);
    }
    while (c->first_unconfirmed < c->publish_count && !c->publishes[c->first_unconfirmed].message)
        c->first_unconfirmed++;
}

/* --- receiving --- */

static void on_start(struct connection *c)
{
    struct amqp_method reply = amqp_method_of(AMQP_CONNECTION_START_OK);
    reply.connection_start_ok.client_properties = wire_client_properties(&c->body);
    reply.connection_start_ok.mechanism = slice_str("PLAIN");
    reply.connection_start_ok.response = slice_of("\0guest\0guest", 12);
    reply.connection_start_ok.locale = slice_str("en_US");
    connection_send(c, 0, &reply);
}

static void on_tune(struct connection *c, const struct amqp_method *tune)
{
    struct amqp_method reply = amqp_method_of(AMQP_CONNECTION_TUNE_OK), open = amqp_method_of(AMQP_CONNECTION_OPEN);
    reply.connection_tune = tune->connection_tune;
    reply.connection_tune.heartbeat = 0;
    connection_send(c, 0, &reply);
    open.connection_open.virtual_host = slice_str(plan_vhost_name(c->vhost));
    connection_send(c, 0, &open);
}

static void begin_content(struct connection *c, uint64_t tag, bool redelivered, struct slice routing_key)
{
    c->incoming =
        (struct received){.tag = tag, .seen = {.redelivered = redelivered, .key = wire_queue_of(routing_key)}};
    c->incoming_is_return = !tag;
}

/* Returns false if the connection has ended. */
static bool on_method(struct connection *c, const struct amqp_method *m)
{
    switch (amqp_method_number(m)) {
    case AMQP_CONNECTION_START:
        on_start(c);
        return true;
    case AMQP_CONNECTION_TUNE:
        on_tune(c, m);
        return true;
    case AMQP_CONNECTION_OPEN_OK:
        connection_send_empty(c, OWNER_CHANNEL, AMQP_CHANNEL_OPEN);
        connection_send_empty(c, PUBLISH_CHANNEL, AMQP_CHANNEL_OPEN);
        connection_send_empty(c, PUBLISH_CHANNEL, AMQP_CONFIRM_SELECT);
        return true;
    case AMQP_CHANNEL_OPEN_OK:
        return true;
    case AMQP_CONFIRM_SELECT_OK:
        c->ready = true;
        return true;
    case AMQP_BASIC_ACK:
        on_confirm(c, m->basic_ack.delivery_tag, m->basic_ack.multiple, true);
        return true;
    case AMQP_BASIC_NACK:
        on_confirm(c, m->basic_nack.delivery_tag, m->basic_nack.multiple, false);
        return true;
    case AMQP_BASIC_REJECT: /* from the AMQP 1.0 gateway */
        CHECK(m->basic_reject.delivery_tag <= c->publish_count);
        c->publishes[m->basic_reject.delivery_tag - 1].message->returned = true;
        on_confirm(c, m->basic_reject.delivery_tag, false, true);
        return true;
    case AMQP_BASIC_RETURN:
        begin_content(c, 0, false, m->basic_return.routing_key);
        return true;
    case AMQP_BASIC_DELIVER:
        begin_content(c, m->basic_deliver.delivery_tag, m->basic_deliver.redelivered, m->basic_deliver.routing_key);
        return true;
    case AMQP_BASIC_GET_OK:
        begin_content(c, m->basic_get_ok.delivery_tag, m->basic_get_ok.redelivered, m->basic_get_ok.routing_key);
        return true;
    case AMQP_CONNECTION_CLOSE_OK:
        return false;
    case AMQP_CONNECTION_CLOSE:
    case AMQP_CHANNEL_CLOSE:
        world_say(c->s->w, "connection %u is closed: %.*s", c->number, (int)m->close.reply_text.size,
                  (const char *)m->close.reply_text.data);
        if (c->handlers->method) c->handlers->method(c->owner, m);
        return false;
    default:
        if (c->handlers->method) c->handlers->method(c->owner, m);
        return true;
    }
}

static void on_content(struct connection *c)
{
    if (c->handlers->body) {
        c->handlers->body(c->owner, c->incoming.tag, buf_slice(&c->body));
        return;
    }
    struct message *m = wire_read_body(&c->s->history, buf_slice(&c->body));
    c->incoming.message = m;
    if (!m) world_fail(c->s->w, "connection %u received a body that nobody has published", c->number);
    else if (c->incoming_is_return) m->returned = true;
    else if (c->handlers->message) c->handlers->message(c->owner, &c->incoming);
}

static bool on_frame(struct connection *c, const struct amqp_frame *frame)
{
    struct amqp_method method;
    struct amqp_content_header header;
    switch (frame->type) {
    case AMQP_FRAME_METHOD:
        CHECK(amqp_method_decode(frame->payload, &method) == 0);
        return on_method(c, &method);
    case AMQP_FRAME_HEADER:
        CHECK(amqp_content_header_decode(frame->payload, &header));
        c->incoming.is_status_check = wire_read_properties(header.properties, &c->incoming.seen);
        struct amqp_properties_brief brief;
        if (c->handlers->body && !amqp_properties_brief(header.properties, &brief))
            amqp_table_find_integer(brief.headers, "x-schedule-time", &c->incoming.occurrence_ms);
        c->body_left = header.body_size;
        buf_clear(&c->body);
        return true;
    case AMQP_FRAME_BODY:
        buf_put_slice(&c->body, frame->payload);
        c->body_left -= frame->payload.size;
        if (!c->body_left) on_content(c);
        return true;
    default:
        return true;
    }
}

static struct buf *output_of(struct connection *c)
{
    if (c->speaks_amqp10) return amqp10_gateway_output(&c->amqp10);
    return c->speaks_stomp ? stomp_gateway_output(&c->gateway) : session_output(c->session);
}

/* Returns how many bytes of the session's output were whole frames. Clears `open` if one of them ends the connection. */
static size_t read_frames(struct connection *c, bool *open)
{
    const struct buf *output = output_of(c);
    struct amqp_frame frame;
    size_t used = 0;
    while (*open && used < output->size &&
           amqp_frame_parse(slice_of(output->data + used, output->size - used), 0, &frame) == AMQP_PARSE_DONE) {
        used += AMQP_FRAME_OVERHEAD + frame.payload.size;
        *open = on_frame(c, &frame);
    }
    return used;
}

static void read_output(struct connection *c)
{
    bool open = true;
    size_t used = read_frames(c, &open);
    if (c->amqp10.problem) world_fail(c->s->w, "connection %u received %s", c->number, c->amqp10.problem);
    if (used || c->speaks_amqp10) { /* The gateway also reads frames that it does not pass on. */
        if (used) buf_consume(output_of(c), used);
        session_written(c->session, swarm_now_ms(c->s));
        session_drained(c->session, swarm_now_ms(c->s));
        broker_connection_drained(c->broker);
    }
    if (!open || session_state(c->session) == SESSION_CLOSED) connection_drop(c);
}

static void follow_alarms(struct connection *c)
{
    if (c->blocked == (alarms_block_connection(c->broker) || quota_blocks_connection(c->broker))) return;
    c->blocked = !c->blocked;
    session_block(c->session, c->blocked ? "low on disk" : NULL);
}

void connection_tick(struct connection *c)
{
    uint64_t now_ms = swarm_now_ms(c->s);
    if (!c->node && now_ms >= c->retry_ms) dial(c);
    if (!c->node || !node_alive(c->s->w->nodes[c->node])) return;
    follow_alarms(c);
    if (c->speaks_amqp10) amqp10_gateway_input(&c->amqp10, &c->input, now_ms);
    else if (c->speaks_stomp) stomp_gateway_input(&c->gateway, &c->input, now_ms);
    else buf_consume(&c->input, session_input(c->session, c->input.data, c->input.size, now_ms));
    if (session_deadline_ms(c->session) <= now_ms) session_tick(c->session, now_ms);
    session_turn_end(c->session, now_ms);
    if (!c->reads_slowly || now_ms % SLOW_READ_GAP_MS == 0) read_output(c);
    if (c->node && !c->ready && !c->closing && now_ms > c->opened_ms + HANDSHAKE_TIMEOUT_MS) connection_drop(c);
}
