// room: node_sites_links_shovel
/* The AMQP 1.0 client of shovels, fed with a server's bytes in pieces while it sends or receives.
 *
 * Byte 0: bit 0 begins behind the handshake, bit 1 receives, bit 2 is settled. The client must write whole frames, and
 * a shovel's edits must turn each valid message into a valid one. */
#include "base/random.h"
#include "node/formats/amqp10/frame.h"
#include "node/sites/links/client/client.h"
#include "node/sites/links/shovel/amqp10_edits.h"

enum { PIECE_MAX = 100, CHANNEL = 1 };

struct fuzz {
    struct client *client;
    struct shovel_edits edits;
    struct buf input;
    uint64_t now_ms, published;
    bool receives, ended;
};

static void check_edits(const struct fuzz *f, struct slice bytes)
{
    struct amqp10_message message;
    struct buf edited = {0};
    if (!amqp10_message_read(bytes, &message)) return;
    struct slice body = message.body;
    shovel_edits_apply(&edited, bytes, &message, &f->edits, (struct shovel_stamps){1, true, true, 1});
    CHECK(amqp10_message_read(buf_slice(&edited), &message));
    CHECK(slice_equal(message.body, body));
    buf_close(&edited);
}

static void on_event(void *self, const struct client_event *e)
{
    struct fuzz *f = self;
    CHECK(!f->ended);
    f->ended = e->kind == CLIENT_EVENT_CLOSED;
    if (e->kind == CLIENT_EVENT_OPENED) client_channel_open(f->client, CHANNEL, 0);
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) client_channel_open(f->client, e->channel, 0);
    if (e->kind == CLIENT_EVENT_CONFIRMED) CHECK(e->number > 0 && e->number <= f->published);
    if (e->kind != CLIENT_EVENT_DELIVERED) return;
    check_edits(f, e->body);
    client_ack(f->client, e->channel, e->method->basic_deliver.delivery_tag, true);
}

static void check_output(struct fuzz *f)
{
    struct buf *out = client_output(f->client);
    for (struct reader r = reader_of(buf_slice(out)); reader_left(&r);) {
        struct slice rest = slice_of(r.at, reader_left(&r));
        struct amqp10_frame frame = {.size = AMQP10_PROTOCOL_HEADER_SIZE};
        CHECK(amqp10_protocol_header_read(rest) >= 0 || amqp10_frame_read(rest, UINT32_MAX, &frame) == AMQP10_FRAME_OK);
        reader_bytes(&r, frame.size);
    }
    buf_clear(out);
    client_written(f->client, f->now_ms);
}

static void feed(struct fuzz *f)
{
    buf_consume(&f->input, client_input(f->client, f->input.data, f->input.size, f->now_ms));
}

static void shake_hands(struct fuzz *f)
{
    struct buf *b = &f->input;
    struct slice plain = slice_str("\xa3\5PLAIN");
    amqp10_protocol_header_put(b, AMQP10_LAYER_SASL);
    amqp10_frame_put(b, 0, &(struct amqp10_performative){.code = AMQP10_SASL_MECHANISMS, .sasl.mechanisms = plain});
    amqp10_frame_put(b, 0, &(struct amqp10_performative){.code = AMQP10_SASL_OUTCOME});
    amqp10_protocol_header_put(b, AMQP10_LAYER_AMQP);
    struct amqp10_open open = {.container_id = slice_str("c"), .max_frame_size = AMQP10_FRAME_MAX_MIN};
    amqp10_frame_put(b, 0, &(struct amqp10_performative){.code = AMQP10_OPEN, .open = open});
    amqp10_frame_put(b, 0, &(struct amqp10_performative){.code = AMQP10_BEGIN, .begin.incoming_window = 3});
    feed(f);
    CHECK(client_state(f->client) == CLIENT_OPEN);
}

static void act(struct fuzz *f, struct random *r)
{
    static const uint8_t message[2 * AMQP10_FRAME_MAX_MIN];
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    f->now_ms += random_below(r, 2000);
    client_tick(f->client, f->now_ms);
    if (random_percent(r, 2)) client_close(f->client, 200, "done");
    if (!client_channel_is_open(f->client, CHANNEL)) return;
    if (f->receives) client_grant(f->client, CHANNEL, 10);
    while (!f->receives && !client_is_full(f->client) && random_percent(r, 80)) {
        f->published++;
        client_publish(f->client, CHANNEL, &publish, slice_of(NULL, 0),
                       slice_of(message, 1 + random_below(r, sizeof message)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!size) return 0;
    struct random r = {data[0]};
    struct fuzz f = {.now_ms = 1000, .receives = data[0] & 2};
    struct client_uri uri;
    json_t *definition = json_pack("{s{ss}s{si}s{sb}}", "dest-properties", "subject", "s",
                                   "dest-application-properties", "a", 1, "dest-message-annotations", "x-a", true);
    CHECK(!shovel_edits_read(&f.edits, definition, NULL));
    CHECK(!client_uri_parse(slice_str("amqp://u:p@host"), &uri, NULL));
    struct client_settings settings = {.user = "u",
                                       .password = "p",
                                       .mechanisms = CLIENT_PLAIN,
                                       .heartbeat_s = CLIENT_URI_UNSET,
                                       .timeout_ms = 60000,
                                       .amqp10 = {"q", &uri, f.receives, data[0] & 4}};
    f.client = client_create(&settings, on_event, &f, f.now_ms);
    if (data[0] & 1) shake_hands(&f);
    for (size_t at = 1, piece; at < size && !f.ended; at += piece) {
        piece = 1 + random_below(&r, PIECE_MAX);
        if (piece > size - at) piece = size - at;
        buf_put(&f.input, data + at, piece);
        feed(&f);
        act(&f, &r);
        check_output(&f);
    }
    client_lost(f.client, "over");
    CHECK(f.ended);
    client_destroy(f.client);
    client_uri_close(&uri);
    shovel_edits_close(&f.edits);
    json_decref(definition);
    buf_close(&f.input);
    return 0;
}
