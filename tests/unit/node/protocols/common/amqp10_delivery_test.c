/* From a received AMQP 1.0 message to its stored form, and from any stored form to the message for a consumer. */
#include "node/protocols/common/amqp10_delivery.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/received.h"
#include "node/formats/message/table.h"
#include "node/queue/content/amqp10_content.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* None of these is in its shortest form, so that converting it would show. */
#define HEADER "\x00\x53\x70\xc0\x09\x03\x41\x50\x07\x70\x00\x00\x03\xe8"
#define ANNOTATIONS "\x00\x53\x72\xc1\x1d\x04\xa3\x03x-s\xa3\x01y\xa3\x0ax-exchange\xa1\x06stolen"
#define PROPERTIES "\x00\x53\x73\xd0\x00\x00\x00\x13\x00\x00\x00\x04\xb1\x00\x00\x00\x02id\xa0\x02me\x40\xa1\x01s"
#define APPLICATION                                           \
    "\x00\x53\x74\xc1\x10\x04\xa1\x03x-p\x61\x00\x01\xa1\x02" \
    "CC\xa1\x01k"
#define DATA                           \
    "\x00\x53\x75\xb0\x00\x00\x00\x02" \
    "ab"
#define VALUE      \
    "\x00\xa3\x11" \
    "amqp:amqp-value:*\xa1\x02hi"
#define FOOTER "\x00\x53\x78\xc1\x07\x02\xa3\x03x-f\x41"

struct fixture {
    struct amqp10_received received;
    struct session_delivery delivery;
    struct buf stored, out, scratch, changed;
    struct amqp10_message message; /* What the consumer gets. */
};

static int set_up(void **state)
{
    *state = test_calloc(1, sizeof(struct fixture));
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    amqp10_received_close(&f->received);
    buf_close(&f->stored);
    buf_close(&f->out);
    buf_close(&f->scratch);
    buf_close(&f->changed);
    test_free(f);
    return 0;
}

static struct content *publish(struct fixture *f, struct slice message)
{
    const struct amqp10_received *r = &f->received;
    assert_int_equal(amqp10_receive(&f->received, message), AMQP10_RECEIVED);
    struct content content = {slice_str("e"), slice_str("k"), r->properties, r->body, .envelope = r->envelope};
    buf_clear(&f->stored);
    content_encode(&f->stored, &content);
    assert_int_equal(f->stored.size, content_size(&content));
    assert_true(content_decode(buf_slice(&f->stored), &f->delivery.content));
    return &f->delivery.content;
}

static struct content *publish_over_0_9_1(struct fixture *f, struct amqp_properties p)
{
    amqp_properties_encode(&f->stored, &p);
    f->delivery.content = (struct content){slice_str("e"), slice_str("k"), buf_slice(&f->stored), slice_str("body")};
    return &f->delivery.content;
}

static void deliver(struct fixture *f)
{
    buf_clear(&f->out);
    amqp10_delivery_put(&f->out, &f->delivery);
    assert_true(amqp10_message_read(buf_slice(&f->out), &f->message));
}

/* Returns a null if there is none, and fails if there are two. */
static struct amqp10_value annotation(const struct fixture *f, const char *name)
{
    struct amqp10_value key, value, found = {0};
    for (struct reader r = reader_of(f->message.message_annotations);
         amqp10_next(&r, &key) && amqp10_next(&r, &value);) {
        if (!slice_is(key.bytes, name)) continue;
        assert_int_equal(found.type, AMQP10_NULL);
        found = value;
    }
    return found;
}

static struct slice headers_of(const struct content *content)
{
    struct amqp_properties p;
    assert_int_equal(amqp_properties_decode(content->properties, &p), 0);
    return p.headers;
}

static void every_kind_of_bare_message_is_kept_in_queues_streams_and_replays(void **state)
{
    struct fixture *f = *state;
    const struct {
        struct slice bare, body;
    } cases[] = {
        {BYTES(PROPERTIES APPLICATION DATA FOOTER), BYTES("ab")},
        {BYTES(DATA "\x00\x53\x75\xa0\x00" DATA), BYTES("abab")},
        {BYTES(PROPERTIES VALUE FOOTER), BYTES(VALUE)},
        {BYTES("\x00\x53\x76\x45\x00\x53\x76\x45"), BYTES("\x00\x53\x76\x45\x00\x53\x76\x45")},
        {BYTES(PROPERTIES), BYTES("")},
        {BYTES(""), BYTES("")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buf sent = {0}, entry = {0};
        buf_put_slice(&sent, BYTES(HEADER ANNOTATIONS));
        buf_put_slice(&sent, cases[i].bare);
        struct content *c = publish(f, buf_slice(&sent));
        assert_true(slice_equal(c->body, cases[i].body));
        assert_true(content_envelope_is_valid(c));
        deliver(f);
        assert_true(slice_equal(f->message.bare, cases[i].bare));

        amqp10_content_put(&entry,
                           &(struct amqp10_content){c->exchange, c->routing_key, c->properties, c->body, c->envelope});
        struct log_message stored = {.offset = 9, .bytes = buf_slice(&entry)};
        buf_clear(&f->out);
        amqp10_delivery_put_from_stream(&f->out, &stored, slice_str("stream"));
        assert_true(amqp10_message_read(buf_slice(&f->out), &f->message));
        assert_true(slice_equal(f->message.bare, cases[i].bare));
        assert_int_equal(annotation(f, "x-stream-offset").integer, 9);
        assert_true(slice_is(annotation(f, "x-routing-key").bytes, "k"));

        log_message_read(&stored, slice_str("stream"), &f->scratch, c);
        content_keep_bare_message(c, &stored, &f->changed);
        deliver(f);
        assert_true(slice_equal(f->message.bare, cases[i].bare));
        buf_close(&sent);
        buf_close(&entry);
    }
}

static void the_broker_writes_the_header_and_its_own_annotations(void **state)
{
    struct fixture *f = *state;
    publish(f, BYTES(HEADER ANNOTATIONS PROPERTIES APPLICATION DATA));
    assert_true(slice_is(f->received.subject, "s") && !f->received.to.data);
    assert_true(slice_is(f->received.brief.user_id, "me") && slice_is(f->received.brief.expiration, "1000"));
    assert_false(amqp_table_find(f->received.brief.headers, "CC", &(struct amqp_value){0}));
    f->delivery.redelivered = f->delivery.expires = true;
    f->delivery.delivery_count = 2;
    f->delivery.ready_left = 200;
    deliver(f);
    assert_true(slice_equal(f->message.header, BYTES("\x41\x50\x07\x52\xc8\x42\x52\x02")));
    assert_true(slice_is(annotation(f, "x-exchange").bytes, "e"));
    assert_int_equal(annotation(f, "x-s").type, AMQP10_SYMBOL);
    assert_int_equal(annotation(f, "x-p").type, AMQP10_NULL);
}

static void a_redelivery_has_the_count_of_this_queue(void **state)
{
    struct fixture *f = *state;
    publish(f, BYTES(DATA));
    deliver(f);
    assert_int_equal(annotation(f, "x-delivery-count").type, AMQP10_NULL);
    publish(f, BYTES("\0\x53\x72\xc1\x15\2\xa3\x10x-delivery-count\x55\x09" DATA));
    f->delivery.redelivered = true;
    for (f->delivery.delivery_count = 0; f->delivery.delivery_count < 3; f->delivery.delivery_count++) {
        deliver(f);
        assert_int_equal(annotation(f, "x-delivery-count").type, AMQP10_LONG);
        assert_int_equal(annotation(f, "x-delivery-count").integer, f->delivery.delivery_count < 2 ? 1 : 2);
    }
}

static void x_cc_routes_as_the_header_cc(void **state)
{
    struct fixture *f = *state;
    struct amqp_value cc;
    publish(f, BYTES("\x00\x53\x72\xc1\x0d\x02\xa3\x04x-cc\xc0\x04\x01\xa1\x01q" DATA));
    assert_true(amqp_table_find(f->received.brief.headers, "CC", &cc) && cc.type == 'A');
    deliver(f);
    assert_true(slice_equal(annotation(f, "x-cc").bytes, BYTES("\xa1\x01q")));
}

static void invalid_messages_are_refused(void **state)
{
    struct fixture *f = *state;
    static const char long_text[AMQP10_PROPERTIES_BYTES_MAX];
    assert_int_equal(amqp10_receive(&f->received, BYTES(DATA HEADER)), AMQP10_RECEIVE_MALFORMED);
    assert_int_equal(amqp10_receive(&f->received, BYTES("\x00\x53\x72\xc1\x0a\x02\xa3\x04x-cc\xa1\x01q" DATA)),
                     AMQP10_RECEIVE_INVALID_FIELD);
    const size_t sizes[] = {UINT8_MAX + 1, sizeof long_text};
    for (size_t i = 0; i < 2; i++) {
        buf_clear(&f->out);
        amqp10_put_descriptor(&f->out, AMQP10_PROPERTIES);
        size_t at = amqp10_open_list(&f->out);
        amqp10_put_null(&f->out);
        amqp10_put_binary(&f->out, slice_of(long_text, sizes[i])); /* user-id */
        amqp10_close(&f->out, at, 2);
        assert_int_equal(amqp10_receive(&f->received, buf_slice(&f->out)),
                         i ? AMQP10_RECEIVE_TOO_LARGE : AMQP10_RECEIVE_INVALID_FIELD);
        assert_non_null(f->received.error);
    }
}

static void an_envelope_from_outside_must_match_its_message(void **state)
{
    struct fixture *f = *state;
    struct content c = *publish(f, BYTES(PROPERTIES DATA));
    c.body = slice_str("abc");
    assert_false(content_envelope_is_valid(&c));
    c.body = slice_str("ab");
    c.properties = BYTES("\x00\x10\x03you");
    assert_false(content_envelope_is_valid(&c));
    c.properties = BYTES("\x00\x00");
    assert_false(content_envelope_is_valid(&c));
}

static void a_message_of_another_protocol_is_converted(void **state)
{
    struct fixture *f = *state;
    size_t at = amqp_table_open_table(&f->scratch, "x-table");
    amqp_table_put_bool(&f->scratch, "t", true);
    amqp_nested_close(&f->scratch, at);
    amqp_table_put_string(&f->scratch, "x-routing-key", slice_str("stolen"));
    amqp_table_put_integer(&f->scratch, "n", 1);
    publish_over_0_9_1(
        f, (struct amqp_properties){AMQP_HAS_HEADERS | AMQP_HAS_TYPE | AMQP_HAS_MESSAGE_ID,
                                    .headers = buf_slice(&f->scratch), .type = slice_str("order"),
                                    .message_id = slice_str("urn:uuid:30313233-3435-3637-3839-616263646566")});
    deliver(f);
    assert_true(slice_equal(f->message.header, BYTES("\x42\x40\x40\x41\x43")));
    assert_true(slice_equal(annotation(f, "x-table").bytes, BYTES("\xa1\x01t\x41")));
    assert_true(slice_is(annotation(f, "x-basic-type").bytes, "order"));
    assert_true(slice_is(annotation(f, "x-routing-key").bytes, "k"));
    assert_true(slice_equal(f->message.properties, BYTES("\x98"
                                                         "0123456789abcdef")));
    assert_true(slice_equal(f->message.application_properties, BYTES("\xa1\x01n\x54\x01")));
    assert_true(slice_is(f->message.data, "body"));
}

static void integers_of_another_protocol_keep_their_types(void **state)
{
    struct fixture *f = *state;
    struct slice headers = BYTES("\1kb\xff\1kB\1\1ks\xff\xfe\1ku\0\1\1ki\0\0\0\1\1kI\0\0\0\1\1kl\0\0\0\0\0\0\0\1");
    publish_over_0_9_1(f, (struct amqp_properties){AMQP_HAS_HEADERS, .headers = headers});
    deliver(f);
    assert_true(slice_equal(f->message.application_properties,
                            BYTES("\xa1\1k\x51\xff\xa1\1k\x50\1\xa1\1k\x61\xff\xfe\xa1\1k\x60\0\1\xa1\1k\x52\1"
                                  "\xa1\1k\x54\1\xa1\1k\x81\0\0\0\0\0\0\0\1")));
}

#define MINUS_1500 "\xff\xff\xff\xff\xff\xff\xfa\x24"
#define MINUS_2 "\xff\xff\xff\xff\xff\xff\xff\xfe"
#define NINE_NULLS "\x40\x40\x40\x40\x40\x40\x40\x40\x40"

static void large_ulongs_and_times_before_1970_keep_their_values(void **state)
{
    struct fixture *f = *state;
    publish(f, BYTES("\0\x53\x73\xc0\x13\x0a" NINE_NULLS "\x83" MINUS_1500 "\0\x53\x74\xc1\x25\6\xa1\1u\x80" MINUS_2
                     "\xa1\1m\x80\x7f\xff\xff\xff\xff\xff\xff\xff\xa1\1t\x83" MINUS_1500 DATA));
    assert_false(f->received.brief.flags & AMQP_HAS_TIMESTAMP);
    assert_true(slice_equal(f->received.brief.headers, BYTES("\x0fx-creation-timel" MINUS_2 "\1uS\0\0\0\x14"
                                                             "18446744073709551614\1ml\x7f\xff\xff\xff\xff\xff\xff\xff"
                                                             "\1tl" MINUS_2)));
}

static void a_time_before_1970_of_another_protocol_is_converted(void **state)
{
    struct fixture *f = *state;
    const struct amqp_properties cases[] = {{AMQP_HAS_HEADERS, .headers = BYTES("\1tT" MINUS_2)},
                                            {AMQP_HAS_TIMESTAMP, .timestamp = (uint64_t)-2}};
    for (size_t i = 0; i < 2; i++) {
        buf_clear(&f->stored);
        const struct content *c = publish_over_0_9_1(f, cases[i]);
        assert_int_equal(amqp10_content_put(&f->scratch, &(struct amqp10_content){.properties = c->properties}),
                         AMQP10_CHANGED);
    }
    deliver(f);
    assert_true(slice_equal(f->message.properties, BYTES(NINE_NULLS "\x83\xff\xff\xff\xff\xff\xff\xf8\x30")));
}

/* Earlier releases stored such an entry without its original properties. */
static void a_stream_returns_a_time_before_1970_to_the_protocol_that_sent_it(void **state)
{
    struct fixture *f = *state;
    struct slice headers = BYTES("\3x-tT" MINUS_2 "\1tT" MINUS_2);
    struct amqp10_content read;
    struct amqp_properties_brief brief;
    for (int is_amqp10 = 0; is_amqp10 < 2; is_amqp10++) {
        buf_clear(&f->stored);
        buf_clear(&f->out);
        const struct content *c =
            is_amqp10 ? publish(f, BYTES("\0\x53\x74\xc1\x0d\2\xa1\1t\x83" MINUS_1500 DATA))
                      : publish_over_0_9_1(
                            f, (struct amqp_properties){AMQP_HAS_HEADERS | AMQP_HAS_PRIORITY, .headers = headers});
        amqp10_content_put(&f->out,
                           &(struct amqp10_content){c->exchange, c->routing_key, c->properties, c->body, c->envelope});
        amqp10_content_read(buf_slice(&f->out), (struct slice){0}, &f->scratch, &read);
        assert_int_equal(amqp_properties_brief(read.properties, &brief), 0);
        assert_true(slice_equal(brief.headers, is_amqp10 ? BYTES("\1tl" MINUS_2) : headers));
    }
}

static void annotate(struct fixture *f, struct slice items)
{
    buf_clear(&f->out);
    assert_null(amqp10_delivery_convert_annotations(&f->out, items));
    assert_true(content_annotate(&f->delivery.content, buf_slice(&f->out), &f->changed));
    deliver(f);
}

static void a_consumer_annotates_a_message_but_cannot_route_it(void **state)
{
    struct fixture *f = *state;
    struct slice text;
    struct content *c = publish(f, BYTES(ANNOTATIONS PROPERTIES DATA));
    annotate(f, BYTES("\xa3\x03x-s\xa3\x01z\xa3\x04x-cc\xc0\x04\x01\xa1\x01q"));
    assert_true(slice_is(annotation(f, "x-s").bytes, "z"));
    assert_int_equal(annotation(f, "x-cc").type, AMQP10_NULL);
    assert_true(slice_equal(f->message.bare, BYTES(PROPERTIES DATA)));
    assert_true(amqp_table_find_string(headers_of(c), "x-s", &text) && slice_is(text, "z"));
    assert_non_null(amqp10_delivery_convert_annotations(&f->out, BYTES("\xa3\x03key\x41")));
    assert_non_null(amqp10_delivery_convert_annotations(&f->out, BYTES("\xa1\x03x-s\x41")));
}

static void an_annotation_keeps_its_type_on_a_message_of_another_protocol(void **state)
{
    struct fixture *f = *state;
    publish_over_0_9_1(f, (struct amqp_properties){0});
    annotate(f, BYTES("\xa3\x03x-s\xa3\x01z"));
    assert_int_equal(annotation(f, "x-s").type, AMQP10_SYMBOL);
    assert_true(slice_is(f->message.data, "body"));
}

static void any_bytes_in_a_stream_become_a_message(void **state)
{
    struct fixture *f = *state;
    amqp10_delivery_put_from_stream(&f->out, &(struct log_message){.bytes = slice_str("raw")}, slice_str("stream"));
    assert_true(amqp10_message_read(buf_slice(&f->out), &f->message));
    assert_true(slice_is(f->message.data, "raw"));
    assert_true(slice_is(annotation(f, "x-routing-key").bytes, "stream"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(every_kind_of_bare_message_is_kept_in_queues_streams_and_replays),
        TEST(the_broker_writes_the_header_and_its_own_annotations),
        TEST(a_redelivery_has_the_count_of_this_queue),
        TEST(x_cc_routes_as_the_header_cc),
        TEST(invalid_messages_are_refused),
        TEST(an_envelope_from_outside_must_match_its_message),
        TEST(a_message_of_another_protocol_is_converted),
        TEST(integers_of_another_protocol_keep_their_types),
        TEST(large_ulongs_and_times_before_1970_keep_their_values),
        TEST(a_time_before_1970_of_another_protocol_is_converted),
        TEST(a_stream_returns_a_time_before_1970_to_the_protocol_that_sent_it),
        TEST(a_consumer_annotates_a_message_but_cannot_route_it),
        TEST(an_annotation_keeps_its_type_on_a_message_of_another_protocol),
        TEST(any_bytes_in_a_stream_become_a_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
