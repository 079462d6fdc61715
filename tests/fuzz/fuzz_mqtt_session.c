// room: node_protocols_mqtt_session node_protocols_amqp_session
/* An MQTT session, also behind the WebSocket handshake and framing. Its output must consist of whole packets. The first
 * byte chooses how the broker behaves, and the second one the size of the pieces in which the rest arrives. */
#include <stdarg.h>

#include "node/formats/mqtt/packet.h"
#include "node/formats/mqtt/retained_page.h"
#include "node/protocols/mqtt/session/session.h"
#include "tests/unit/node/protocols/amqp/session/harness.h"

enum { WEB = 1, SLOW = 2, STALE = 4, CONFIRMS = 8, DISTURBS = 16, LINGERS = 32, REFUSES = 64, RESUMES = 128 };

struct fixture {
    struct harness h;
    struct mqtt_settings settings;
    uint8_t mode;
    struct buf tags; /* Those of operations that wait for their confirm, oldest first. */
    struct buf output;
    bool wants_page;
};

static void fake_mqtt(void *self, struct backend_channel *c, uint32_t group, const struct command_mqtt *command,
                      uint64_t tag)
{
    /* Two subscriptions, one received ID, one ID that was sent for the first message, and one that is released. */
    static const char record[] = "\x13\1#\2\0\x0c$share/g/a/#\1\0"
                                 "\2\3\0"
                                 "\6\1\0\1\x09\0\0";
    struct fixture *f = self;
    struct backend_reply reply = {0};
    CHECK(group);
    if (tag) buf_put_le64(&f->tags, tag);
    if (!mqtt_op_is_replied(command->op)) return;
    if (command->op == MQTT_OP_CONNECT && (f->mode & RESUMES)) {
        reply.code = command->flags & MQTT_REPLACES_USER ? REPLY_OK : REPLY_EXCLUSIVE;
        reply.result.mqtt_connect.flags = MQTT_CONNECTED_PRESENT | MQTT_CONNECTED_PENDING;
        reply.result.mqtt_connect.queue = 1;
        reply.text = slice_of(record, sizeof record - 1);
    }
    if (command->op == MQTT_OP_FITS && (f->mode & REFUSES)) reply.code = REPLY_IN_USE;
    if (command->op == MQTT_OP_BARRIER) reply.result.mqtt_barrier.serial = 1;
    fake_question(&f->h, c, &reply);
}

static void fake_binding(void *self, struct backend_channel *c, const struct topology_command *command)
{
    struct fixture *f = self;
    struct topology_result result;
    harness_apply(&f->h, command, &result);
    session_reply(f->h.session, fake_number(c),
                  &(struct backend_reply){.reply_code = result.reply_code, .ahead = true});
}

static void fake_read_retained(void *self, struct backend_channel *c, uint32_t group, struct slice request)
{
    (void)c, (void)group;
    CHECK(!request.size || retained_request_read(request, &(struct retained_request){0}));
    ((struct fixture *)self)->wants_page = request.size;
}

static void send_page(struct fixture *f, size_t turn)
{
    struct buf details = {0}, content = {0}, page = {0};
    mqtt_details_put(
        &details, &(struct mqtt_details){.qos = turn % 3, .retain = true, .publisher = 1, .topic = slice_str("a/b")});
    content_encode(&content, &(struct content){.body = slice_str("old"), .mqtt = buf_slice(&details)});
    retained_item_put(&page, &(struct retained_item){RETAINED_MESSAGE, turn, .bytes = buf_slice(&content)});
    retained_item_put(&page, &(struct retained_item){.kind = turn % 4 ? RETAINED_END : RETAINED_CURSOR});
    struct part part = {blob_copy(page.data, page.size), 0, (uint32_t)page.size};
    f->wants_page = false;
    session_piece(f->h.session, 1, 0, part, 0);
    blob_unref(part.blob);
    buf_close(&details);
    buf_close(&content);
    buf_close(&page);
}

static void deliver(struct harness *h, const struct session_consumer_info *consumer)
{
    struct buf details = {0};
    struct session_delivery d = {.group = consumer->group, .consumer = consumer->id, .dseq = ++h->dseq};
    d.place = d.dseq;
    d.expires = d.dseq % 5 == 0;
    d.ready_left = 300;
    if (d.dseq % 4)
        mqtt_details_put(&details, &(struct mqtt_details){.qos = (uint8_t)(3 - d.dseq % 4), .publisher = 1});
    d.content = (struct content){.exchange = slice_str("amq.topic"),
                                 .routing_key = slice_str("a.b"),
                                 .properties = slice_of("\x10\0\2", 3),
                                 .body = slice_str("body"),
                                 .mqtt = buf_slice(&details)};
    session_deliver(h->session, 1, &d);
    buf_close(&details);
}

static void act_as_broker(struct fixture *f, size_t turn)
{
    struct harness *h = &f->h;
    struct session_consumer_info consumer;
    if (h->slow) harness_reply(h, &(struct backend_reply){0});
    for (struct reader r = reader_of(buf_slice(&f->tags)); reader_left(&r);)
        session_confirm(h->session, 1, reader_le64(&r), !(f->mode & REFUSES) || turn % 16 != 15);
    buf_clear(&f->tags);
    if (f->wants_page) send_page(f, turn);
    for (size_t at = 0; session_next_consumer(h->session, 1, &at, &consumer);) deliver(h, &consumer);
    if (!(f->mode & DISTURBS)) return;
    session_block(h->session, turn % 8 > 4 ? "low on memory" : NULL);
    session_registry_changed(h->session, h->now_ms);
    if (turn == 50) session_consumer_cancelled(h->session, 1, 1, MQTT_TAKEOVER_CONSUMER, 0);
}

/* Lets time pass, and does what a shard does in a turn. */
static void run_turn(struct fixture *f, uint64_t elapsed_ms)
{
    struct harness *h = &f->h;
    h->now_ms += elapsed_ms;
    if (session_deadline_ms(h->session) <= h->now_ms) session_tick(h->session, h->now_ms);
    do harness_flush(h);
    while (session_has_backlog(h->session) && session_resume(h->session, h->now_ms));
    for (struct buf *out; (out = session_output(h->session))->size; session_written(h->session, h->now_ms)) {
        buf_put_slice(&f->output, buf_slice(out));
        buf_clear(out);
    }
}

static void check_packets(struct slice output)
{
    struct mqtt_frame frame;
    for (size_t at = 0; at < output.size; at += frame.size) {
        CHECK(mqtt_frame(slice_of(output.data + at, output.size - at), &frame) == MQTT_FRAME_WHOLE);
        CHECK((frame.type == MQTT_CONNACK) == (at == 0));
    }
}

static void fixture_init(struct fixture *f, uint8_t mode)
{
    static const char *const origins[] = {"https://a", NULL};
    static const struct websocket_settings websocket = {"/ws", mqtt_subprotocols, origins, false};
    struct harness *h = &f->h;
    *f = (struct fixture){.mode = mode};
    harness_init(h, true);
    session_destroy(h->session);
    harness_set_level(h, LEVEL_NOW);
    f->settings = (struct mqtt_settings){.vhost = "/",
                                         .exchange = "amq.topic",
                                         .anonymous_user = "guest",
                                         .anonymous_password = "guest",
                                         .login_timeout_ms = 10000,
                                         .connect_size_max = 1024,
                                         .packet_size_max = 4096,
                                         .session_expiry_max_s = 100,
                                         .prefetch = 4,
                                         .topic_alias_max = 2,
                                         .session_max = 1,
                                         .websocket = mode & WEB ? &websocket : NULL};
    h->backend.mqtt = fake_mqtt;
    h->backend.declare_ahead = fake_binding;
    h->backend.read_retained = fake_read_retained;
    h->slow = mode & SLOW;
    h->stale = mode & STALE;
    h->confirm_now = mode & CONFIRMS;
    h->lingers = mode & LINGERS;
    h->session =
        mqtt_session_create(&h->settings, &f->settings, &h->backend, "127.0.0.1:1 -> 127.0.0.1:2", true, h->now_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct fixture f;
    if (size < 2) return 0;
    size_t piece = 3 + (size_t)data[1];
    fixture_init(&f, data[0]);
    for (size_t at = 2; at < size; at += piece) {
        buf_put(&f.h.input, data + at, size - at < piece ? size - at : piece);
        run_turn(&f, 200);
        act_as_broker(&f, at / piece);
    }
    run_turn(&f, 10000);
    if (!(f.mode & WEB)) check_packets(buf_slice(&f.output));
    harness_close(&f.h);
    buf_close(&f.tags);
    buf_close(&f.output);
    return 0;
}
