#include "tests/sim/swarm/stomp_gateway.h"

#include <inttypes.h>

#include "base/split.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/rule.h"
#include "node/protocols/stomp/destination.h"
#include "node/protocols/stomp/headers.h"
#include "node/protocols/stomp/session.h"

enum { FRAME_MAX = 16 << 20 };

static const struct stomp_settings stomp = {.default_user = "guest",
                                            .default_pass = "guest",
                                            .topic_exchange = "amq.topic",
                                            .activemq_conventions = true,
                                            .login_timeout_ms = 10000,
                                            .frame_max = FRAME_MAX};

struct session *stomp_gateway_open(struct stomp_gateway *g, const struct session_settings *settings,
                                   const struct backend *backend, const char *peer, const char *vhost, uint64_t now_ms)
{
    g->session = stomp_session_create(settings, &stomp, backend, peer, true, now_ms);
    buf_printf(&g->to_session, "CONNECT\naccept-version:1.2\nhost:%s\n", vhost);
    stomp_put_body(&g->to_session, (struct slice){0});
    return g->session;
}

void stomp_gateway_close(struct stomp_gateway *g)
{
    buf_close(&g->to_session);
    buf_close(&g->from_session);
    buf_close(&g->to_client);
    buf_close(&g->session_id);
    *g = (struct stomp_gateway){0};
}

/* --- To the session --- */

static void begin_send(struct stomp_gateway *g, const struct amqp_basic_publish *publish)
{
    struct slice key = publish->routing_key.size ? publish->routing_key : slice_str("none");
    if (g->is_transactional) stomp_put(&g->to_session, "SEND\ntransaction:t\n");
    else buf_printf(&g->to_session, "SEND\nreceipt:%" PRIu64 "\n", ++g->publishes);
    if (publish->exchange.size) stomp_destination_put(&g->to_session, stomp.topic_exchange, publish->exchange, key);
    else buf_printf(&g->to_session, "destination:/amq/queue/%.*s\n", SLICE_ARG(key));
}

static void translate_method(struct stomp_gateway *g, const struct amqp_method *m)
{
    struct buf *out = &g->to_session;
    switch (amqp_method_number(m)) {
    case AMQP_BASIC_QOS:
        g->prefetch = m->basic_qos.prefetch_count;
        return;
    case AMQP_BASIC_PUBLISH:
        begin_send(g, &m->basic_publish);
        return;
    case AMQP_BASIC_CONSUME:
        buf_printf(out, "SUBSCRIBE\nid:s\nreceipt:subscribed\ndestination:/amq/queue/%.*s\nack:%s\nprefetch-count:%u\n",
                   SLICE_ARG(m->basic_consume.queue), m->basic_consume.no_ack ? "auto" : "client-individual",
                   g->prefetch);
        if (g->is_exclusive) stomp_put(out, "activemq.exclusive:true\n");
        break;
    case AMQP_BASIC_ACK:
        buf_printf(out, "ACK\nid:T_s@@%.*s@@%" PRIu64 "\n", SLICE_ARG(g->session_id), m->basic_ack.delivery_tag);
        break;
    case AMQP_BASIC_NACK:
        buf_printf(out, "NACK\nid:T_s@@%.*s@@%" PRIu64 "\nrequeue:%s\n", SLICE_ARG(g->session_id),
                   m->basic_nack.delivery_tag, m->basic_nack.requeue ? "true" : "false");
        break;
    case AMQP_TX_SELECT:
        g->is_transactional = true;
        stomp_put(out, "BEGIN\nreceipt:begun\n");
        break;
    case AMQP_TX_COMMIT:
    case AMQP_TX_ROLLBACK:
        stomp_put(out,
                  amqp_method_number(m) == AMQP_TX_COMMIT ? "COMMIT\nreceipt:committed\n" : "ABORT\nreceipt:begun\n");
        stomp_put(out, "transaction:t\n");
        stomp_put_body(out, (struct slice){0});
        stomp_put(out, "BEGIN\n");
        break;
    case AMQP_BASIC_CANCEL:
        stomp_put(out, "UNSUBSCRIBE\nid:s\n");
        break;
    default:
        CHECK(amqp_method_number(m) == AMQP_CONNECTION_CLOSE);
        stomp_put(out, "DISCONNECT\n");
    }
    if (g->is_transactional) stomp_put(out, "transaction:t\n"); /* Frames that cannot be held ignore it. */
    stomp_put_body(out, (struct slice){0});
}

static void translate_content(struct stomp_gateway *g, const struct amqp_frame *frame)
{
    struct amqp_content_header header;
    if (frame->type == AMQP_FRAME_HEADER) {
        CHECK(amqp_content_header_decode(frame->payload, &header));
        g->body_left = header.body_size;
        stomp_headers_put(&g->to_session, header.properties, "content-length", header.body_size);
        buf_put_u8(&g->to_session, '\n');
    } else {
        g->body_left -= frame->payload.size;
        buf_put_slice(&g->to_session, frame->payload);
    }
    if (!g->body_left) buf_put_u8(&g->to_session, 0);
}

void stomp_gateway_input(struct stomp_gateway *g, struct buf *frames, uint64_t now_ms)
{
    struct amqp_frame frame;
    struct amqp_method method;
    for (size_t at = 0; at < frames->size; at += AMQP_FRAME_OVERHEAD + frame.payload.size) {
        CHECK(amqp_frame_parse(slice_of(frames->data + at, frames->size - at), 0, &frame) == AMQP_PARSE_DONE);
        if (frame.type != AMQP_FRAME_METHOD) {
            translate_content(g, &frame);
            continue;
        }
        CHECK(amqp_method_decode(frame.payload, &method) == 0);
        translate_method(g, &method);
    }
    buf_clear(frames);
    if (session_has_backlog(g->session)) session_resume(g->session, now_ms);
    size_t used = session_input(g->session, g->to_session.data, g->to_session.size, now_ms);
    if (used) buf_consume(&g->to_session, used);
}

/* --- To the client --- */

static void translate_message(struct stomp_gateway *g, const struct stomp_frame *f)
{
    struct buf table = {0}, properties = {0};
    struct stomp_destination destination;
    int64_t number;
    CHECK(stomp_destination_parse(stomp_header(f, "destination"), stomp.topic_exchange, &destination));
    for (size_t i = 0; i < f->header_count; i++) {
        struct amqp_value value = {.type = 'S', .bytes = f->headers[i].value};
        if (stomp_parse_integer(value.bytes, 0, INT64_MAX, &number))
            value = (struct amqp_value){'l', .integer = number};
        amqp_table_put_value(&table, f->headers[i].name, &value);
    }
    amqp_properties_encode(&properties, &(struct amqp_properties){AMQP_HAS_HEADERS, .headers = buf_slice(&table)});
    struct amqp_delivery delivery = {.consumer_tag = slice_str("swarm"),
                                     .delivery_tag = ++g->deliveries,
                                     .redelivered = stomp_header_bool(f, "redelivered", false),
                                     .exchange = destination.exchange,
                                     .routing_key = destination.key,
                                     .properties = buf_slice(&properties),
                                     .body = f->body};
    amqp_deliver_put(&g->to_client, 1, FRAME_MAX, &delivery);
    buf_close(&table);
    buf_close(&properties);
}

static void translate_reply(struct stomp_gateway *g, const struct stomp_frame *f)
{
    struct slice error = stomp_header(f, "message");
    struct amqp_method m;
    int64_t tag = 0;
    bool answers_send = stomp_parse_integer(stomp_header(f, "receipt-id"), 1, INT64_MAX, &tag);
    if (slice_is(f->command, "CONNECTED")) {
        buf_set(&g->session_id, stomp_header(f, "session"));
        m = amqp_method_of(AMQP_CONFIRM_SELECT_OK);
    } else if (slice_is(f->command, "RECEIPT")) {
        m = amqp_method_of(answers_send ? AMQP_BASIC_ACK : AMQP_BASIC_CONSUME_OK);
        if (answers_send) m.basic_ack.delivery_tag = (uint64_t)tag;
        if (slice_is(stomp_header(f, "receipt-id"), "begun")) m = amqp_method_of(AMQP_TX_SELECT_OK);
        if (slice_is(stomp_header(f, "receipt-id"), "committed")) m = amqp_method_of(AMQP_TX_COMMIT_OK);
    } else if (slice_is(error, "Message refused")) {
        m = amqp_method_of(AMQP_BASIC_NACK);
        m.basic_nack.delivery_tag = (uint64_t)tag;
    } else {
        CHECK(session_state(g->session) == SESSION_CLOSED); /* The clients make no mistake that leaves it open. */
        m = amqp_method_of(AMQP_CONNECTION_CLOSE);
        m.close.reply_code = slice_is(error, "internal_error") ? AMQP_INTERNAL_ERROR : AMQP_CONNECTION_FORCED;
        m.close.reply_text = error;
    }
    amqp_method_put(&g->to_client, 1, &m);
}

struct buf *stomp_gateway_output(struct stomp_gateway *g)
{
    struct stomp_decoder decoder = {.version = STOMP_1_2, .frame_max = FRAME_MAX};
    struct stomp_frame f;
    for (struct buf *out; (out = session_output(g->session))->size; buf_clear(out))
        buf_put_slice(&g->from_session, buf_slice(out));
    for (size_t at = 0; at < g->from_session.size; at += f.bytes.size + 1) { /* A line feed follows each frame. */
        struct slice rest = slice_of(g->from_session.data + at, g->from_session.size - at);
        CHECK(stomp_decode(&decoder, rest, &f) == STOMP_DECODED);
        if (slice_is(f.command, "MESSAGE")) translate_message(g, &f);
        else translate_reply(g, &f);
    }
    buf_clear(&g->from_session);
    stomp_decoder_close(&decoder);
    return &g->to_client;
}
