// room: node_protocols_stomp node_protocols_amqp_session
/* A STOMP session, also behind the WebSocket handshake and framing. The first byte chooses how the broker behaves, and
 * the second one the size of the pieces in which the rest arrives. */
#include "node/protocols/stomp/frame.h"
#include "tests/unit/node/protocols/stomp/fixture.h"

enum { WEB = 1, SLOW = 2, STALE = 4, CONFIRMS = 8, CANCELS = 16, LINGERS = 32, REFUSES = 64 };

static void check_frames(struct slice output)
{
    struct stomp_decoder decoder = {.version = STOMP_1_2, .frame_max = SIZE_MAX};
    struct stomp_frame f;
    for (size_t at = stomp_skip_padding(output); at < output.size;) {
        enum stomp_decoded result = stomp_decode(&decoder, slice_of(output.data + at, output.size - at), &f);
        /* That bound is for frames from clients. Escapes can double the size of a header that a reply repeats. */
        if (result == STOMP_MALFORMED && !strcmp(decoder.error, "The headers are longer than 64 KiB")) break;
        CHECK(result == STOMP_DECODED);
        at += f.bytes.size;
        at += stomp_skip_padding(slice_of(output.data + at, output.size - at));
    }
    stomp_decoder_close(&decoder);
}

static void act_as_broker(struct harness *h, uint8_t mode, uint64_t turn)
{
    struct session_consumer_info consumer;
    if (h->slow) harness_reply(h, &(struct backend_reply){0});
    if (mode & REFUSES) session_confirm(h->session, 1, 1 + turn % 4, turn % 3);
    for (size_t at = 0; session_next_consumer(h->session, 1, &at, &consumer);) {
        harness_deliver(h, 1, consumer.group, consumer.id, "body");
        if ((mode & CANCELS) && turn % 8 == 7)
            session_consumer_cancelled(h->session, 1, consumer.group, consumer.id, 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const origins[] = {"https://a", NULL};
    static const struct websocket_settings websocket = {"/ws", stomp_subprotocols, origins, true};
    static struct fixture f;
    if (size < 2) return 0;
    size_t piece = 7 + (size_t)data[1];
    fixture_init(&f, data[0] & WEB ? &websocket : NULL);
    f.settings.implicit_connect = f.settings.use_http_auth = true;
    f.h.slow = data[0] & SLOW;
    f.h.stale = data[0] & STALE;
    f.h.confirm_now = data[0] & CONFIRMS;
    f.h.lingers = data[0] & LINGERS;
    for (size_t at = 2; at < size; at += piece) {
        buf_put(&f.h.input, data + at, size - at < piece ? size - at : piece);
        fixture_turn(&f, 200);
        act_as_broker(&f.h, data[0], at / piece);
    }
    fixture_turn(&f, 10000);
    if (!(data[0] & WEB)) check_frames(buf_slice(&f.output));
    fixture_close(&f);
    return 0;
}
