// room: node_protocols_amqp10_session node_protocols_amqp_session
/* An AMQP 1.0 connection, and with it the codec of frames. The first byte chooses how the broker behaves and where the
 * input begins, and the second one the size of the pieces in which the rest arrives. */
#include "tests/unit/node/protocols/amqp10/session/fixture.h"

enum { OPENED = 1, SLOW = 2, STALE = 4, CONFIRMS = 8, CANCELS = 16, LINGERS = 32, ALARMS = 64, WEB = 128 };

/* Every frame that the client gets decodes, and encodes to the same bytes again. */
static void check_frames(struct slice output)
{
    struct amqp10_frame f;
    struct buf again = {0};
    for (size_t at = 0; at < output.size; at += f.size) {
        CHECK(amqp10_frame_read(slice_of(output.data + at, output.size - at), 1024, &f) == AMQP10_FRAME_OK);
        buf_clear(&again);
        amqp10_frame_put(&again, f.channel, &f.performative);
        buf_put_slice(&again, f.payload);
        CHECK(again.size == f.size && !memcmp(again.data + 4, output.data + at + 4, f.size - 4));
    }
    buf_close(&again);
}

static void act_as_broker(struct harness *h, uint8_t mode, uint32_t turn)
{
    struct session_consumer_info consumer;
    if (h->slow) harness_reply(h, &(struct backend_reply){0});
    if (mode & ALARMS) session_block(h->session, turn % 4 == 1 ? "memory" : NULL);
    if (turn % 3 == 2) session_parted(h->session, 1);
    session_confirm(h->session, 1, 1 + turn % 4, turn % 3);
    session_queues_deleted(h->session);
    for (size_t at = 0; session_next_consumer(h->session, 1, &at, &consumer);) {
        if (!consumer.reads) harness_deliver(h, 1, consumer.group, consumer.id, "body");
        if (!consumer.reads)
            session_credit(h->session, 1,
                           &(struct session_credit){consumer.group, consumer.id, turn % 3, h->dseq, 1, true, turn % 2});
        if ((mode & CANCELS) && turn % 8 == 7)
            session_consumer_cancelled(h->session, 1, consumer.group, consumer.id, turn & 8);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const origins[] = {NULL};
    static const struct websocket_settings websocket = {"/ws", amqp10_subprotocols, origins, false};
    static struct fixture f;
    if (size < 2) return 0;
    size_t piece = 7 + (size_t)data[1];
    fixture_init(&f, (data[0] & (WEB | OPENED)) == WEB ? &websocket : NULL, LEVEL_NOW);
    if (data[0] & OPENED) fixture_open(&f);
    f.h.slow = data[0] & SLOW;
    f.h.stale = data[0] & STALE;
    f.h.confirm_now = data[0] & CONFIRMS;
    f.h.lingers = data[0] & LINGERS;
    for (size_t at = 2; at < size; at += piece) {
        buf_put(&f.h.input, data + at, size - at < piece ? size - at : piece);
        fixture_turn(&f, 50);
        act_as_broker(&f.h, data[0], (uint32_t)(at / piece));
    }
    fixture_turn(&f, 10000);
    if (data[0] & OPENED) check_frames(buf_slice(&f.output));
    fixture_close(&f);
    return 0;
}
