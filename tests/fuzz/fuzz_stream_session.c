// room: node_protocols_stream node_protocols_amqp_session
/* The session of the stream protocol: any frames, in pieces, after a login or without one; two bytes say which. */
#include "tests/unit/node/protocols/stream/harness.h"

static void open_connection(struct harness *h)
{
    ask(h, (struct stream_frame){
               .key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = slice_of("\0guest\0guest", 12)});
    say(h, (struct stream_frame){.key = STREAM_TUNE, .heartbeat_s = 10});
    ask(h, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
    ask(h, (struct stream_frame){.key = STREAM_CREATE, .stream = slice_str("s1")});
    ask(h, (struct stream_frame){.key = STREAM_DECLARE_PUBLISHER, .id = 1, .stream = slice_str("s1")});
    ask(h, (struct stream_frame){.key = STREAM_SUBSCRIBE,
                                 .id = 1,
                                 .stream = slice_str("s1"),
                                 .offset = {STREAM_OFFSET_FIRST, 0},
                                 .credit = 9});
}

/* What comes out are frames that can be read. */
static void check_output(struct harness *h)
{
    while (hears(h).key) {
    }
    CHECK(h->read == session_output(h->session)->size);
    session_output(h->session)->size = h->read = 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct harness h; /* too large for a stack with sanitizers */
    if (size < 2) return 0;
    size_t piece = 1 + data[1] * (size_t)16;
    harness_init(&h);
    if (data[0] & 1) open_connection(&h);
    check_output(&h);
    h.slow = data[0] & 2;
    h.silent = data[0] & 4;
    h.stale = data[0] & 8;
    for (size_t at = 2; at < size; at += piece) {
        buf_put(&h.input, data + at, size - at < piece ? size - at : piece);
        harness_flush(&h);
        if (h.slow) session_reply(h.session, 1, &(struct backend_reply){.code = data[at] % 3});
        session_reply(h.session, 0, &(struct backend_reply){0});
        harness_flush(&h);
        h.now_ms += 100;
        session_tick(h.session, h.now_ms);
        check_output(&h);
    }
    harness_close(&h);
    return 0;
}
