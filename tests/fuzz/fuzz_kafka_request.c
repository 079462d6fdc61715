// room: node_formats_kafka
/* A Kafka request needs memory only in proportion to its size, and is the same after it is encoded and decoded again. */
#include "node/formats/kafka/codec.h"

enum { ARENA_BYTES_PER_BYTE = 64 };

static bool encode_again(struct slice frame, struct buf *out)
{
    struct kafka_arena arena = {0};
    struct kafka_request_header header;
    union kafka_request_body request;
    bool is_valid = kafka_request_decode(frame, &arena, &header, &request) == KAFKA_DECODED;
    CHECK(arena.size <= ARENA_BYTES_PER_BYTE * frame.size);
    if (is_valid) kafka_request_encode(out, &header, &request);
    kafka_arena_close(&arena);
    return is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf first = {0}, second = {0};
    struct slice frame;
    if (!encode_again(slice_of(data, size), &first)) return 0;
    CHECK(kafka_frame_next(buf_slice(&first), size, &frame) == KAFKA_FRAME_READY);
    CHECK(encode_again(frame, &second));
    CHECK(slice_equal(buf_slice(&first), buf_slice(&second)));
    buf_close(&first);
    buf_close(&second);
    return 0;
}
