#include "tests/sim/swarm/greedy_client.h"

#include "node/formats/amqp/frame.h"
#include "node/formats/amqp10/frame.h"
#include "node/formats/kafka/codec.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp/session/session.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/kafka/session/session.h"
#include "node/protocols/mqtt/session/session.h"
#include "node/protocols/stream/frame.h"
#include "node/protocols/stream/session.h"
#include "tests/sim/swarm/connection.h"

#define VHOST "v0"
#define PEER "10.0.0.9:1 -> 10.0.0.1:2"
#define STREAM_SUBSCRIBED slice_of("\x80\x07\0\1", 4)
#define LOGIN slice_of("\0guest\0guest", 12)

enum { CREDIT = 10000, REQUEST_BYTES = 1 << 20, POLL_MS = 100, TIMEOUT_MS = 10000 };
enum { PIECE_BYTES = 4000, WRITE_BYTES = 64 << 10, FRAME_BYTES_MAX = 2 * GREEDY_MESSAGE_BYTES };

static const char *topic_of(const struct greedy_client *c)
{
    return c->has_own_topic ? c->name : GREEDY_TOPIC;
}

static struct session *subscribe_amqp(struct greedy_client *c, const struct backend *backend)
{
    const struct world *w = c->socket.s->w;
    struct buf *out = &c->socket.input;
    amqp_protocol_header_put(out);
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_START_OK);
    m.connection_start_ok.mechanism = slice_str("PLAIN");
    m.connection_start_ok.response = LOGIN;
    amqp_method_put(out, 0, &m);
    m = amqp_method_of(AMQP_CONNECTION_TUNE_OK);
    m.connection_tune.channel_max = w->session.channel_max;
    m.connection_tune.frame_max = w->session.frame_max;
    amqp_method_put(out, 0, &m);
    m = amqp_method_of(AMQP_CONNECTION_OPEN);
    m.connection_open.virtual_host = slice_str(VHOST);
    amqp_method_put(out, 0, &m);
    m = amqp_method_of(AMQP_CHANNEL_OPEN);
    amqp_method_put(out, 1, &m);
    m = amqp_method_of(AMQP_BASIC_QOS);
    m.basic_qos.prefetch_count = CREDIT;
    if (c->has_prefetch) amqp_method_put(out, 1, &m);
    m = amqp_method_of(AMQP_BASIC_CONSUME);
    m.basic_consume.queue = slice_str(c->name);
    m.basic_consume.no_ack = c->without_acks;
    if (!c->only_connects) amqp_method_put(out, 1, &m);
    return session_create(&w->session, backend, PEER, true, w->now_ms);
}

static struct session *subscribe_stomp(struct greedy_client *c, const struct backend *backend)
{
    const struct world *w = c->socket.s->w;
    struct stomp_gateway login = {0};
    struct session *session = stomp_gateway_open(&login, &w->session, backend, PEER, VHOST, w->now_ms);
    buf_put_slice(&c->socket.input, buf_slice(&login.to_session));
    stomp_gateway_close(&login);
    if (c->only_connects) return session;
    buf_printf(&c->socket.input, "SUBSCRIBE\nid:s\ndestination:/amq/queue/%s\nack:%s\n", c->name,
               c->without_acks ? "auto" : "client");
    if (c->has_prefetch) buf_printf(&c->socket.input, "prefetch-count:%d\n", CREDIT);
    buf_put_u8(&c->socket.input, '\n');
    buf_put_u8(&c->socket.input, 0);
    return session;
}

static struct session *subscribe_amqp10(struct greedy_client *c, const struct backend *backend)
{
    const struct world *w = c->socket.s->w;
    struct amqp10_gateway login = {0};
    struct buf address = {0}, source = {0}, *out = &c->socket.input;
    struct session *session = amqp10_gateway_open(&login, &w->session, backend, 0, VHOST, w->now_ms);
    buf_printf(&address, "/queues/%s", c->name);
    amqp10_terminus_put(&source, &(struct amqp10_terminus){AMQP10_SOURCE, buf_slice(&address)});
    struct amqp10_attach link = {
        .name = slice_str(c->name), .handle = 1, .is_receiver = true, .source = buf_slice(&source)};
    struct amqp10_flow flow = {
        .incoming_window = CREDIT, .handle = amqp10_some(link.handle), .link_credit = amqp10_some(CREDIT)};
    buf_put_slice(out, buf_slice(&login.to_session));
    if (!c->only_connects) {
        amqp10_frame_put(out, 0, &(struct amqp10_performative){AMQP10_ATTACH, .attach = link});
        amqp10_frame_put(out, 0, &(struct amqp10_performative){AMQP10_FLOW, .flow = flow});
    }
    buf_close(&address);
    buf_close(&source);
    amqp10_gateway_close(&login);
    return session;
}

static void put_mqtt_packet(struct buf *out, uint8_t type, struct slice head, const char *text, struct slice tail)
{
    buf_put_u8(out, type);
    buf_put_u8(out, (uint8_t)(head.size + 2 + strlen(text) + tail.size));
    buf_put_slice(out, head);
    buf_put_be16(out, (uint16_t)strlen(text));
    buf_put_slice(out, slice_str(text));
    buf_put_slice(out, tail);
}

/* This is MQTT 3.1.1 with a persistent session and QoS 1. */
static struct session *subscribe_mqtt(struct greedy_client *c, const struct backend *backend)
{
    enum { CONNECT = 0x10, SUBSCRIBE = 0x82 };
    static const struct mqtt_settings settings = {.vhost = VHOST,
                                                  .exchange = "amq.topic",
                                                  .anonymous_user = "guest",
                                                  .anonymous_password = "guest",
                                                  .login_timeout_ms = TIMEOUT_MS,
                                                  .connect_size_max = REQUEST_BYTES,
                                                  .packet_size_max = FRAME_BYTES_MAX,
                                                  .session_expiry_max_s = UINT32_MAX,
                                                  .prefetch = CREDIT,
                                                  .session_max = CREDIT};
    const struct world *w = c->socket.s->w;
    put_mqtt_packet(&c->socket.input, CONNECT, slice_of("\0\4MQTT\4\0\0\0", 10), c->name, slice_str(""));
    if (!c->only_connects)
        put_mqtt_packet(&c->socket.input, SUBSCRIBE, slice_of("\0\1", 2), topic_of(c), slice_str("\1"));
    return mqtt_session_create(&w->session, &settings, backend, PEER, true, w->now_ms);
}

static struct session *subscribe_stream(struct greedy_client *c, const struct backend *backend)
{
    static const struct stream_settings settings = {.frame_max = FRAME_BYTES_MAX};
    const struct world *w = c->socket.s->w;
    const struct stream_frame frames[] = {{.key = STREAM_PEER_PROPERTIES},
                                          {.key = STREAM_SASL_HANDSHAKE},
                                          {.key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = LOGIN},
                                          {.key = STREAM_TUNE, .answer = true},
                                          {.key = STREAM_OPEN, .text = slice_str(VHOST)},
                                          {.key = STREAM_SUBSCRIBE,
                                           .stream = slice_str(topic_of(c)),
                                           .offset.type = STREAM_OFFSET_FIRST,
                                           .credit = CREDIT}};
    for (size_t i = 0; i < sizeof frames / sizeof frames[0] - c->only_connects; i++)
        stream_frame_put(&c->socket.input, &frames[i]);
    return stream_session_create(&w->session, &settings, backend, PEER, true, w->now_ms);
}

static struct session *subscribe_kafka(struct greedy_client *c, const struct backend *backend)
{
    static const struct kafka_settings settings = {
        .vhost = VHOST, .anonymous_user = "guest", .anonymous_password = "guest", .request_size_max = FRAME_BYTES_MAX};
    const struct world *w = c->socket.s->w;
    struct kafka_request_header header = {KAFKA_API_METADATA, 1, 1, slice_str(c->name)};
    if (c->only_connects) kafka_request_encode(&c->socket.input, &header, &(struct kafka_metadata_request){0});
    return kafka_session_create(&w->session, &settings, backend, PEER, true, w->now_ms);
}

/* It asks for the whole topic again and again, without waiting for the replies. */
static void poll_kafka(struct greedy_client *c)
{
    enum { VERSION = 10 };
    struct kafka_fetch_partition partition = {0, -1, 0, -1, REQUEST_BYTES};
    struct kafka_fetch_topic topic = {slice_str(topic_of(c)), {&partition, 1}};
    struct kafka_fetch_request fetch = {
        .replica_id = -1, .min_bytes = 1, .max_bytes = REQUEST_BYTES, .session_epoch = -1, .topics = {&topic, 1}};
    struct kafka_request_header header = {KAFKA_API_FETCH, VERSION, 1, slice_str(c->name)};
    kafka_request_encode(&c->socket.input, &header, &fetch);
}

static void upload_amqp(struct buf *out, uint32_t announced, struct slice piece)
{
    if (announced) {
        struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
        amqp_method_put(out, 1, &publish);
        amqp_header_put(out, 1, announced, slice_of("\0", 2));
    }
    amqp_body_put(out, 1, piece, 0);
}

static void upload_stomp(struct buf *out, uint32_t announced, struct slice piece)
{
    if (announced) buf_printf(out, "SEND\ndestination:/topic/none\ncontent-length:%u\n\n", announced);
    buf_put_slice(out, piece);
}

static void upload_amqp10(struct buf *out, uint32_t announced, struct slice piece)
{
    struct amqp10_transfer transfer = {.more = true};
    if (announced) {
        transfer.delivery_id = transfer.message_format = amqp10_some(0);
        transfer.delivery_tag = slice_str("1");
    }
    amqp10_frame_put_transfer(out, 0, &transfer, piece, FRAME_BYTES_MAX);
}

static void upload_mqtt(struct buf *out, uint32_t announced, struct slice piece)
{
    enum { PUBLISH = 0x30 };
    if (announced) {
        buf_put_u8(out, PUBLISH);
        buf_put_varint(out, announced);
    }
    buf_put_slice(out, piece);
}

/* Kafka and the stream protocol look at a frame only when it is complete. */
static void upload_frame(struct buf *out, uint32_t announced, struct slice piece)
{
    if (announced) buf_put_be32(out, announced);
    buf_put_slice(out, piece);
}

const struct greedy_protocol greedy_protocols[GREEDY_PROTOCOLS] = {
    {"AMQP 0-9-1", GREEDY_QUEUE, subscribe_amqp, upload_amqp},
    {"STOMP", GREEDY_QUEUE, subscribe_stomp, upload_stomp},
    {"AMQP 1.0", GREEDY_QUEUE, subscribe_amqp10, upload_amqp10},
    {"MQTT", GREEDY_SESSION, subscribe_mqtt, upload_mqtt},
    {"stream", GREEDY_STREAM, subscribe_stream, upload_frame},
    {"Kafka", GREEDY_STREAM, subscribe_kafka, upload_frame, poll_kafka}};

void greedy_client_put_source(const struct greedy_client *c, struct buf *out)
{
    if (c->protocol->source == GREEDY_SESSION) return;
    bool is_stream = c->protocol->source == GREEDY_STREAM;
    struct slice name = slice_str(is_stream ? topic_of(c) : c->name);
    struct buf arguments = {0};
    struct amqp_method declare = amqp_method_of(AMQP_QUEUE_DECLARE), bind = amqp_method_of(AMQP_QUEUE_BIND);
    if (is_stream) amqp_table_put_string(&arguments, "x-queue-type", slice_str("stream"));
    declare.queue_declare =
        (struct amqp_queue_declare){.queue = name, .durable = true, .arguments = buf_slice(&arguments)};
    bind.queue_bind.queue = name;
    bind.queue_bind.exchange = slice_str("amq.topic");
    bind.queue_bind.routing_key = slice_str(topic_of(c));
    amqp_method_put(out, 1, &declare);
    amqp_method_put(out, 1, &bind);
    buf_close(&arguments);
}

void greedy_client_send(struct greedy_client *c, unsigned method)
{
    struct amqp_method m = amqp_method_of(method);
    amqp_method_put(&c->socket.input, 1, &m);
}

static bool contains(struct slice bytes, struct slice part)
{
    return bytes.size && part.size && memmem(bytes.data, bytes.size, part.data, part.size);
}

/* It knows no framing, so it misses a word that two frames divide. */
static void scan(struct greedy_client *c, struct slice bytes)
{
    c->has_seen |= contains(bytes, c->awaited);
    c->is_subscribed |= c->protocol->subscribe == subscribe_stream && contains(bytes, STREAM_SUBSCRIBED);
    for (size_t i = 0; i < bytes.size && c->received_words < c->words; i++) {
        c->last_bytes = c->last_bytes << 8 | bytes.data[i];
        uint64_t missed = c->last_bytes - c->first_word - c->received_words;
        if (missed <= 1) c->received_words += missed + 1;
    }
}

void connection_await_input(struct client_memory *m, size_t bytes)
{
    LIST_ITEM(m, struct greedy_client, memory)->awaited_bytes = bytes;
}

size_t connection_unread_bytes(struct client_memory *m)
{
    size_t size = LIST_ITEM(m, struct greedy_client, memory)->socket.input.size;
    size_t kept = conn_of(m->session)->left_with_caller;
    return size > kept ? size - kept : 0;
}

/* Lets the session have what a socket would give it. Returns how many of these bytes are new. */
static size_t limit_input(struct greedy_client *c)
{
    size_t unread = connection_unread_bytes(&c->memory), bytes = 0;
    if (!c->socket.writes_from_ms && unread && unread >= c->awaited_bytes)
        bytes = client_memory_read_size(&c->memory, c->host, unread);
    c->socket.offered_max = conn_of(c->socket.session)->left_with_caller + bytes;
    c->socket.writes_from_ms = c->socket.offered_max ? 0 : UINT64_MAX;
    return bytes;
}

void greedy_client_tick(struct greedy_client *c, struct swarm *s, const struct sim_shard *shard)
{
    struct client_socket *socket = &c->socket;
    if (!socket->node) {
        CHECK(strcmp(plan_vhost_name(GREEDY_VHOST), VHOST) == 0);
        *socket = (struct client_socket){.s = s, .node = shard->node->id, .shard = shard->id};
        socket->broker = broker_connection_open(engine_broker(shard->engine));
        socket->session = c->protocol->subscribe(c, broker_connection_backend(socket->broker));
        if (c->host) client_memory_open(&c->memory, c->host, socket->session, socket->broker, false);
        if (!c->takes_turns) input_client_close(&c->memory.input);
        client_socket_attach(socket, socket->session);
    }
    if (c->protocol->poll && !c->only_connects && !socket->input.size && swarm_now_ms(s) % POLL_MS == 0)
        c->protocol->poll(c);
    /* The stream protocol delivers nothing before the socket has taken that reply. */
    bool awaits_reply = c->protocol->subscribe == subscribe_stream && !c->is_subscribed;
    socket->reads_from_ms = c->is_stuck && !awaits_reply ? UINT64_MAX : 0;
    socket->writes_from_ms = !c->host || client_memory_may_read(&c->memory) ? 0 : UINT64_MAX;
    size_t unsent = socket->input.size, offered = c->takes_turns ? limit_input(c) : 0;
    const struct buf *output = client_socket_exchange(socket);
    size_t used = socket->input.size < unsent ? unsent - socket->input.size : 0;
    if (offered || used) client_memory_note_input(&c->memory, c->takes_turns ? offered : used);
    if (!output) return;
    c->received_bytes += output->size;
    scan(c, buf_slice(output));
    if (!client_socket_consume(socket, output->size)) {
        c->closures++;
        greedy_client_disconnect(c);
    }
    buf_close(&socket->output);
}

void greedy_client_upload(struct greedy_client *c)
{
    static const uint8_t piece[PIECE_BYTES];
    struct buf *out = &c->socket.input;
    uint32_t size = c->takes_turns ? GREEDY_MEDIUM_BYTES : GREEDY_MESSAGE_BYTES;
    while (c->socket.node && (c->takes_turns || out->size < WRITE_BYTES) && c->uploaded_bytes + PIECE_BYTES < size) {
        c->protocol->upload(out, c->uploaded_bytes ? 0 : size, slice_of(piece, sizeof piece));
        c->uploaded_bytes += sizeof piece;
    }
}

void greedy_client_disconnect(struct greedy_client *c)
{
    client_memory_close(&c->memory);
    if (c->socket.node) client_socket_close(&c->socket);
    c->received_bytes = c->uploaded_bytes = c->received_words = 0;
    c->is_subscribed = false;
}
