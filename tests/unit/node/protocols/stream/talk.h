/* What tests of sessions say and expect, in a line each. */
#ifndef WARREN_TESTS_UNIT_NODE_STREAM_TALK_H
#define WARREN_TESTS_UNIT_NODE_STREAM_TALK_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/protocols/stream/chunk.h"
#include "tests/unit/node/protocols/stream/chunk_read.h"
#include "tests/unit/node/protocols/stream/harness.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

static inline void expect(struct harness *h, uint16_t key, uint16_t code)
{
    struct stream_frame f = hears(h);
    assert_int_equal(f.key, key);
    assert_true(f.answer);
    assert_int_equal(f.correlation, h->correlation);
    assert_int_equal(f.code, code);
}

static inline void expect_nothing(struct harness *h)
{
    assert_int_equal(hears(h).key, 0);
}

/* The connection has ended without a Close frame. */
static inline void expect_dropped(struct harness *h)
{
    expect_nothing(h);
    assert_int_equal(session_state(h->session), SESSION_CLOSED);
}

static inline void log_in(struct harness *h)
{
    ask(h, (struct stream_frame){.key = STREAM_PEER_PROPERTIES});
    expect(h, STREAM_PEER_PROPERTIES, STREAM_OK);
    ask(h, (struct stream_frame){.key = STREAM_SASL_HANDSHAKE});
    expect(h, STREAM_SASL_HANDSHAKE, STREAM_OK);
    ask(h, (struct stream_frame){
               .key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = BYTES("\0guest\0guest")});
    expect(h, STREAM_SASL_AUTHENTICATE, STREAM_OK);
}

static inline void open_connection(struct harness *h)
{
    log_in(h);
    struct stream_frame tune = hears(h);
    assert_int_equal(tune.key, STREAM_TUNE);
    assert_false(tune.answer);
    assert_int_equal(tune.frame_max, 1 << 20);
    say(h, (struct stream_frame){.key = STREAM_TUNE, .answer = true, .frame_max = 0, .heartbeat_s = 10});
    ask(h, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
    struct stream_frame opened = hears(h);
    struct slice host, port;
    assert_int_equal(opened.code, STREAM_OK);
    assert_true(stream_pair_find(&opened.properties, "advertised_host", &host) && slice_is(host, "10.0.0.1"));
    assert_true(stream_pair_find(&opened.properties, "advertised_port", &port) && slice_is(port, "5552"));
}

static inline void create(struct harness *h, const char *name, uint16_t code)
{
    ask(h, (struct stream_frame){.key = STREAM_CREATE, .stream = slice_str(name)});
    expect(h, STREAM_CREATE, code);
}

static inline void open_with_stream(struct harness *h)
{
    harness_init(h);
    open_connection(h);
    create(h, "s", STREAM_OK);
}

static inline void declare(struct harness *h, uint8_t id, const char *reference, uint16_t code)
{
    ask(h, (struct stream_frame){
               .key = STREAM_DECLARE_PUBLISHER, .id = id, .text = slice_str(reference), .stream = slice_str("s")});
    expect(h, STREAM_DECLARE_PUBLISHER, code);
}

/* Messages with ids from `first` on, each one letter long. */
static inline void publish(struct harness *h, uint8_t publisher, uint64_t first, const char *letters)
{
    struct buf b = {0};
    for (size_t i = 0; letters[i]; i++) {
        buf_put_be64(&b, first + i);
        buf_put_be32(&b, 1);
        buf_put_u8(&b, (uint8_t)letters[i]);
    }
    say(h, (struct stream_frame){
               .key = STREAM_PUBLISH, .id = publisher, .count = (uint32_t)strlen(letters), .bytes = buf_slice(&b)});
    buf_close(&b);
}

static inline void expect_confirm(struct harness *h, uint8_t publisher, uint64_t first, uint32_t count)
{
    struct stream_frame f = hears(h);
    struct reader r = reader_of(f.list.items);
    struct stream_item id;
    assert_int_equal(f.key, STREAM_PUBLISH_CONFIRM);
    assert_int_equal(f.id, publisher);
    assert_int_equal(f.list.count, count);
    while (stream_item_next(&r, STREAM_NUMBERS, &id)) assert_int_equal(id.number, first++);
}

static inline void expect_error(struct harness *h, uint8_t publisher, uint64_t id, uint16_t code)
{
    struct stream_frame f = hears(h);
    struct reader r = reader_of(f.list.items);
    struct stream_item item;
    assert_int_equal(f.key, STREAM_PUBLISH_ERROR);
    assert_int_equal(f.id, publisher);
    assert_true(stream_item_next(&r, STREAM_FAILURES, &item));
    assert_int_equal(item.number, id);
    assert_int_equal(item.code, code);
}

static inline void subscribe(struct harness *h, uint8_t id, struct stream_offset offset, uint16_t credit, uint16_t code)
{
    ask(h, (struct stream_frame){
               .key = STREAM_SUBSCRIBE, .id = id, .stream = slice_str("s"), .offset = offset, .credit = credit});
    expect(h, STREAM_SUBSCRIBE, code);
}

static inline void expect_chunk(struct harness *h, uint8_t subscription, uint64_t offset, const char *letters)
{
    struct stream_frame f = hears(h);
    struct stream_chunk chunk;
    struct stream_message m;
    struct slice entries;
    size_t i = 0;
    assert_int_equal(f.key, STREAM_DELIVER);
    assert_int_equal(f.id, subscription);
    assert_true(stream_chunk_read(f.bytes, &chunk, &entries));
    assert_int_equal(chunk.offset, offset);
    assert_int_equal(chunk.messages, strlen(letters));
    struct reader r = reader_of(entries);
    while (stream_entry_next(&r, &m)) assert_int_equal(m.bytes.data[0], letters[i++]);
    assert_int_equal(i, chunk.entries);
}

#endif
