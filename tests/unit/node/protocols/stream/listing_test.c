#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/message/table.h"
#include "node/protocols/stream/listing.h"
#include "tests/unit/node/protocols/stream/harness.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

/* Until there is nothing to hear. */
static void hear_all(struct harness *h)
{
    while (hears(h).key) {
    }
}

static void open_with_stream(struct harness *h)
{
    const struct stream_frame said[] = {
        {.key = STREAM_PEER_PROPERTIES},
        {.key = STREAM_SASL_HANDSHAKE},
        {.key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = BYTES("\0guest\0guest")},
        {.key = STREAM_TUNE, .answer = true, .heartbeat_s = 10},
        {.key = STREAM_OPEN, .text = slice_str("/")},
        {.key = STREAM_CREATE, .stream = slice_str("s")},
        {.key = STREAM_DECLARE_PUBLISHER, .id = 7, .text = slice_str("me"), .stream = slice_str("s")},
    };
    harness_init(h);
    for (size_t i = 0; i < sizeof said / sizeof *said; i++) {
        if (said[i].answer) say(h, said[i]);
        else ask(h, said[i]);
        hear_all(h);
    }
}

static void publish(struct harness *h, uint8_t id, struct slice message)
{
    say(h, (struct stream_frame){.key = STREAM_PUBLISH, .version = 2, .id = id, .count = 1, .bytes = message});
    hear_all(h);
}

static void publishers_and_readers_are_listed_with_what_they_did(void **state)
{
    (void)state;
    struct harness h = {0};
    struct stream_publisher_info publisher;
    struct stream_reader_info reader;
    struct slice name;
    size_t cursor = 0;
    open_with_stream(&h);
    publish(&h, 7, BYTES("\0\0\0\0\0\0\0\1\0\2eu\0\0\0\1a"));
    publish(&h, 7, BYTES("\0\0\0\0\0\0\0\2\0\2us\0\0\0\1b"));
    assert_true(stream_next_publisher(h.session, &cursor, &publisher));
    assert_int_equal(publisher.id, 7);
    assert_true(slice_is(publisher.reference, "me"));
    assert_int_equal(publisher.published, 2);
    assert_int_equal(publisher.confirmed, 2);
    assert_false(stream_next_publisher(h.session, &cursor, &publisher));

    ask(&h, (struct stream_frame){.key = STREAM_SUBSCRIBE,
                                  .id = 3,
                                  .stream = slice_str("s"),
                                  .offset = {STREAM_OFFSET_FIRST, 0},
                                  .credit = 9,
                                  .properties = {2, BYTES("\0\4name\0\3app\0\10filter.0\0\2eu")}});
    hear_all(&h);
    cursor = 0;
    assert_true(stream_next_reader(h.session, &cursor, &reader));
    assert_int_equal(reader.id, 3);
    assert_int_equal(reader.queue, publisher.queue);
    assert_int_equal(reader.consumed, 1);
    assert_int_equal(reader.credit, 8);
    assert_int_equal(reader.next, 2); /* what its filter left out does not wait for it */
    assert_true(amqp_table_find_string(reader.properties, "name", &name) && slice_is(name, "app"));
    assert_false(stream_next_reader(h.session, &cursor, &reader));
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(publishers_and_readers_are_listed_with_what_they_did),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
