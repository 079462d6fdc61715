// room: node_protocols_stream
/* The stream protocol's frames: what is read is put and read again; messages and chunks are walked to their end. */
#include "node/protocols/stream/chunk.h"
#include "node/protocols/stream/frame.h"
#include "node/protocols/stream/message.h"
#include "tests/unit/node/protocols/stream/chunk_read.h"

static void walk_messages(const struct stream_frame *f)
{
    struct reader r = reader_of(f->bytes);
    struct stream_message m;
    const uint8_t *end = f->bytes.data;
    while (stream_message_next(&r, f->version, &m)) {
        CHECK(m.entry.data > end && m.bytes.data >= m.entry.data);
        end = m.entry.data + m.entry.size;
        CHECK(end <= f->bytes.data + f->bytes.size);
        struct reader again = reader_of(m.entry);
        struct stream_message same;
        CHECK(stream_entry_next(&again, &same) && !reader_left(&again));
        CHECK(same.messages == m.messages && slice_equal(same.bytes, m.bytes));
    }
    CHECK(r.failed || end == f->bytes.data + f->bytes.size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct buf b = {0};
    struct stream_frame f, again;
    size_t whole;
    while (stream_frame_cut(input, 0, &whole) == STREAM_PARSE_DONE) {
        if (stream_frame_read(slice_of(input.data, whole), &f) == STREAM_PARSE_DONE) {
            struct stream_chunk chunk;
            struct slice entries;
            buf_clear(&b);
            stream_frame_put(&b, &f);
            CHECK(stream_frame_read(buf_slice(&b), &again) == STREAM_PARSE_DONE);
            CHECK(again.key == f.key && again.correlation == f.correlation && again.code == f.code);
            CHECK(slice_equal(again.bytes, f.bytes) && slice_equal(again.stream, f.stream));
            CHECK(again.list.count == f.list.count && again.more.count == f.more.count);
            if (f.key == STREAM_PUBLISH) walk_messages(&f);
            if (f.key == STREAM_DELIVER) stream_chunk_read(f.bytes, &chunk, &entries);
        }
        input = slice_of(input.data + whole, input.size - whole);
    }
    buf_close(&b);
    return 0;
}
