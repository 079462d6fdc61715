// room: node_protocols_stomp
/* A STOMP frame decodes in the same way whole and byte by byte, and keeps its headers and body when it is encoded. */
#include "node/protocols/stomp/frame.h"

enum { FRAME_MAX = 2048 };

static void check_round_trip(const struct stomp_frame *f)
{
    struct stomp_decoder decoder = {.version = STOMP_1_2, .frame_max = 4 * FRAME_MAX};
    struct stomp_frame again;
    struct buf out = {0};
    stomp_put(&out, "SEND\n");
    for (size_t i = 0; i < f->header_count; i++) stomp_put_header(&out, f->headers[i].name, f->headers[i].value);
    stomp_put_body(&out, f->body);
    CHECK(stomp_decode(&decoder, buf_slice(&out), &again) == STOMP_DECODED);
    CHECK(slice_equal(f->body, again.body));
    CHECK(again.header_count >= f->header_count);
    for (size_t i = 0; i < f->header_count; i++) {
        CHECK(slice_equal(f->headers[i].name, again.headers[i].name));
        CHECK(slice_equal(f->headers[i].value, again.headers[i].value));
    }
    stomp_decoder_close(&decoder);
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!size) return 0;
    struct stomp_decoder whole = {.version = data[0] % (STOMP_1_2 + 1), .frame_max = FRAME_MAX}, bytewise = whole;
    struct stomp_frame f, same = {0};
    enum stomp_decoded result = STOMP_INCOMPLETE;
    for (size_t part = 0; part < size && result == STOMP_INCOMPLETE; part++)
        result = stomp_decode(&bytewise, slice_of(data + 1, part), &same);
    CHECK(stomp_decode(&whole, slice_of(data + 1, size - 1), &f) == result);
    if (result == STOMP_DECODED) {
        CHECK(slice_equal(f.bytes, same.bytes));
        if (f.header_count < STOMP_HEADERS_MAX) check_round_trip(&f); /* Encoding adds content-length. */
    }
    stomp_decoder_close(&whole);
    stomp_decoder_close(&bytewise);
    return 0;
}
