#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)

struct bench {
    struct buf raw, message, scratch;
    struct amqp10_content back;
    struct amqp_properties p;
    unsigned loss;
};

static void there_and_back(struct bench *t, const struct amqp_properties *p, struct slice body)
{
    buf_clear(&t->raw);
    buf_clear(&t->message);
    amqp_properties_encode(&t->raw, p);
    struct amqp10_content c = {slice_str("orders"), slice_str("eu.new"), buf_slice(&t->raw), body};
    t->loss = amqp10_content_put(&t->message, &c);
    amqp10_content_read(buf_slice(&t->message), slice_of(NULL, 0), &t->scratch, &t->back);
    assert_int_equal(amqp_properties_decode(t->back.properties, &t->p), 0);
}

static void done(struct bench *t)
{
    buf_close(&t->raw);
    buf_close(&t->message);
    buf_close(&t->scratch);
}

static void a_message_has_the_bytes_of_the_standard(void **state)
{
    (void)state;
    struct bench t = {0};
    struct amqp_properties p = {
        .flags = AMQP_HAS_DELIVERY_MODE | AMQP_HAS_HEADERS | AMQP_HAS_MESSAGE_ID | AMQP_HAS_CONTENT_TYPE,
        .delivery_mode = AMQP_DELIVERY_PERSISTENT,
        .headers = BYTES("\1nI\0\0\0\7\3x-vS\0\0\0\1v"),
        .message_id = slice_str("m1"),
        .content_type = slice_str("a/b"),
    };
    there_and_back(&t, &p, slice_str("hi"));
    struct slice expected = BYTES("\0\x53\x70\xc0\2\1\x41"
                                  "\0\x53\x72\xc1\x34\6\xa3\x0ax-exchange\xa1\6orders\xa3\x0dx-routing-key\xa1\6"
                                  "eu.new\xa3\3x-v\xa1\1v"
                                  "\0\x53\x73\xc0\x0f\7\xa1\2m1\x40\x40\x40\x40\x40\xa3\3a/b"
                                  "\0\x53\x74\xc1\6\2\xa1\1n\x54\7"
                                  "\0\x53\x75\xa0\2hi");
    assert_int_equal(t.message.size, expected.size);
    assert_memory_equal(t.message.data, expected.data, expected.size);
    assert_int_equal(t.loss, 0);
    done(&t);
}

static void a_value_section_may_hold_a_described_value(void **state)
{
    (void)state;
    struct amqp10_message m;
    struct buf deep = {0};
    struct slice body = BYTES("\0\x53\x77\0\xa3\1t\xa1\2hi");
    assert_true(amqp10_message_read(body, &m));
    assert_int_equal(m.body_section, AMQP10_ONE_VALUE);
    assert_int_equal(m.body.size, body.size);
    assert_true(amqp10_message_read(BYTES("\0\x53\x77\xc0\x08\1\0\x53\1\0\x53\2\x40"), &m));
    assert_false(amqp10_message_read(BYTES("\0\x53\x77\0\xa3\1t"), &m));
    assert_false(amqp10_message_read(BYTES("\0\x53\x75\0\xa3\1t\xa0\2hi"), &m));
    for (unsigned depth = 0; depth <= AMQP10_DEPTH_MAX; depth++) amqp10_put_descriptor(&deep, AMQP10_ONE_VALUE);
    amqp10_put_null(&deep);
    assert_false(amqp10_message_read(buf_slice(&deep), &m));
    buf_close(&deep);
}

static void a_binary_property_of_a_stream_client_is_read_as_text(void **state)
{
    (void)state;
    struct bench t = {0};
    amqp10_content_read(BYTES("\0\x53\x74\xc1\x08\2\xa1\1k\xa0\2hi\0\x53\x75\xa0\0"), slice_of(NULL, 0), &t.scratch,
                        &t.back);
    assert_int_equal(amqp_properties_decode(t.back.properties, &t.p), 0);
    assert_true(slice_equal(t.p.headers, BYTES("\1kS\0\0\0\2hi")));
    done(&t);
}

static void check_history_as_json(struct slice message)
{
    struct bench t = {0};
    struct slice json;
    amqp10_put_with_json_deaths(&t.message, message);
    assert_true(amqp10_is_valid(buf_slice(&t.message)));
    amqp10_content_read(buf_slice(&t.message), slice_of(NULL, 0), &t.scratch, &t.back);
    assert_int_equal(amqp_properties_decode(t.back.properties, &t.p), 0);
    assert_true(slice_is(t.back.body, "x"));
    assert_true(amqp_table_find_string(t.p.headers, "x-opt-deaths-json", &json));
    assert_true(slice_is(json, "[{\"queue\":\"orders\",\"reason\":\"expired\",\"exchange\":\"\",\"count\":1,"
                               "\"first-time\":1700000000000,\"last-time\":1700000000000,\"ttl\":250,"
                               "\"routing-keys\":[\"e\\u0022\\u000a\"]},"
                               "{\"queue\":\"orders\",\"reason\":\"rejected\",\"exchange\":\"\",\"count\":2,"
                               "\"first-time\":1700000000000,\"last-time\":1700000000000,"
                               "\"routing-keys\":[\"e\\u0022\\u000a\"]}]"));
    for (size_t size = 0; size < message.size; size++) { /* A cut message is copied, unless it is still valid. */
        struct amqp10_message m;
        struct slice cut = slice_of(message.data, size);
        buf_clear(&t.message);
        amqp10_put_with_json_deaths(&t.message, cut);
        assert_true(amqp10_message_read(cut, &m) || slice_equal(buf_slice(&t.message), cut));
    }
    done(&t);
}

static void the_dead_letter_history_is_converted_both_ways(void **state)
{
    (void)state;
    struct bench t = {0};
    struct buf headers = {0};
    size_t deaths = amqp_table_open_array(&headers, "x-death");
    for (int64_t count = 1; count <= 2; count++) {
        size_t entry = amqp_array_open_table(&headers);
        if (count == 1) amqp_table_put_string(&headers, "original-expiration", slice_str("250"));
        amqp_table_put_string(&headers, "queue", slice_str("orders"));
        amqp_table_put_string(&headers, "reason", slice_str(count == 1 ? "expired" : "rejected"));
        amqp_table_put_value(&headers, slice_str("count"), &(struct amqp_value){.type = 'l', .integer = count});
        amqp_table_put_timestamp(&headers, "time", 1700000000);
        amqp_table_put_string(&headers, "exchange", slice_str(""));
        size_t keys = amqp_table_open_array(&headers, "routing-keys");
        amqp_array_put_string(&headers, slice_str("e\"\n"));
        amqp_nested_close(&headers, keys);
        amqp_nested_close(&headers, entry);
    }
    amqp_nested_close(&headers, deaths);
    there_and_back(&t, &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(&headers)}, BYTES("x"));
    assert_true(amqp10_is_valid(buf_slice(&t.message)));
    assert_true(slice_equal(t.p.headers, buf_slice(&headers)));
    check_history_as_json(buf_slice(&t.message));
    buf_close(&headers);
    done(&t);
}

static void what_has_a_place_comes_back(void **state)
{
    (void)state;
    struct bench t = {0};
    struct slice headers = BYTES("\3x-aI\0\0\1\0\1tt\1\1dd\x3f\xf0\0\0\0\0\0\0\1ll\0\0\0\1\0\0\0\0\1nV\1xx\0\0\0\2\0\1"
                                 "\1TT\0\0\0\0\0\0\0\5");
    struct amqp_properties p = {
        .flags = (uint16_t)(0xfffc & ~AMQP_HAS_CLUSTER_ID),
        .delivery_mode = 1,
        .priority = 9,
        .timestamp = 1700000000,
        .content_type = slice_str("text/plain"),
        .content_encoding = slice_str("gzip"),
        .headers = headers,
        .correlation_id = slice_str("c"),
        .reply_to = slice_str("amq.rabbitmq.reply-to/ü %"),
        .expiration = slice_str("4294967295"),
        .message_id = slice_str(""),
        .type = slice_str("created"),
        .user_id = slice_str("guest"),
        .app_id = slice_str("shop"),
    };
    there_and_back(&t, &p, slice_str("body"));
    assert_int_equal(t.loss, 0);
    assert_int_equal(t.p.flags, p.flags);
    assert_int_equal(t.p.delivery_mode, 1);
    assert_int_equal(t.p.priority, 9);
    assert_int_equal(t.p.timestamp, p.timestamp);
    assert_true(slice_equal(t.p.content_type, p.content_type) && slice_equal(t.p.content_encoding, p.content_encoding));
    assert_true(slice_equal(t.p.correlation_id, p.correlation_id) && slice_equal(t.p.reply_to, p.reply_to));
    assert_true(slice_equal(t.p.expiration, p.expiration) && slice_equal(t.p.message_id, p.message_id));
    assert_true(slice_equal(t.p.type, p.type) && slice_equal(t.p.user_id, p.user_id));
    assert_true(slice_equal(t.p.app_id, p.app_id) && slice_equal(t.p.headers, p.headers));
    assert_true(slice_is(t.back.body, "body"));
    assert_true(slice_is(t.back.exchange, "orders") && slice_is(t.back.routing_key, "eu.new"));
    done(&t);
}

static void what_has_no_place_is_told(void **state)
{
    (void)state;
    struct bench t = {0};
    const struct {
        struct slice header;
        unsigned loss;
    } cases[] = {
        {BYTES("\1aI\0\0\0\1"), 0},
        {BYTES("\1ab\1"), AMQP10_CHANGED},
        {BYTES("\1al\0\0\0\0\0\0\0\1"), AMQP10_CHANGED},
        {BYTES("\1aS\0\0\0\1\xff"), AMQP10_CHANGED},
        {BYTES("\1aF\0\0\0\0"), AMQP10_LOST},
        {BYTES("\2CCA\0\0\0\0"), AMQP10_LOST},
        {BYTES("\7x-deathA\0\0\0\0"), AMQP10_LOST},
        {BYTES("\1aD\1\0\0\0\1"), AMQP10_LOST},
        {BYTES("\1aT\x7f\0\0\0\0\0\0\0"), AMQP10_LOST},
        {BYTES("\x0ax-exchangeS\0\0\0\1z"), AMQP10_LOST},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct amqp_properties p = {.flags = AMQP_HAS_HEADERS, .headers = cases[i].header};
        there_and_back(&t, &p, slice_str(""));
        assert_int_equal(t.loss, cases[i].loss);
        assert_true(slice_is(t.back.exchange, "orders"));
    }
    struct amqp_properties p = {.flags = AMQP_HAS_EXPIRATION, .expiration = slice_str("4294967296")};
    there_and_back(&t, &p, slice_str(""));
    assert_int_equal(t.loss, AMQP10_LOST);
    p = (struct amqp_properties){.flags = AMQP_HAS_CONTENT_TYPE, .content_type = slice_str("ü")};
    there_and_back(&t, &p, slice_str(""));
    assert_int_equal(t.loss, AMQP10_LOST);
    done(&t);
}

static void messages_of_other_clients_are_read(void **state)
{
    (void)state;
    struct buf scratch = {0};
    struct amqp10_content c;
    struct amqp_properties p;
    /* long forms of maps and lists, texts as keys of annotations, a uuid, two data sections */
    struct slice message = BYTES("\0\x53\x72\xd1\0\0\0\x0c\0\0\0\2\xa1\1k\x71\0\0"
                                 "\0\1"
                                 "\0\x53\x73\xd0\0\0\0\x15\0\0\0\1\x98"
                                 "0123456789abcdef"
                                 "\0\x53\x75\xa0\2ab\0\x53\x75\xb0\0\0\0\1c");
    amqp10_content_read(message, BYTES("\1oI\0\0\0\5"), &scratch, &c);
    assert_int_equal(amqp_properties_decode(c.properties, &p), 0);
    assert_true(slice_is(c.body, "abc"));
    assert_true(slice_is(p.message_id, "urn:uuid:30313233-3435-3637-3839-616263646566"));
    assert_true(slice_equal(p.headers, BYTES("\1oI\0\0\0\5\1kI\0\0\0\1")));
    assert_null(c.exchange.data);
    assert_null(c.routing_key.data);
    buf_close(&scratch);
}

static void a_value_reaches_0_9_1_encoded_and_comes_back(void **state)
{
    (void)state;
    struct buf scratch = {0}, again = {0};
    struct amqp10_content c;
    struct amqp_properties p;
    struct slice message = BYTES("\0\x53\x72\xc1\1\0\0\x53\x77\xa1\2hi");
    amqp10_content_read(message, slice_of(NULL, 0), &scratch, &c);
    assert_int_equal(amqp_properties_decode(c.properties, &p), 0);
    assert_true(slice_is(p.type, "amqp-1.0"));
    assert_true(slice_equal(c.body, BYTES("\0\x53\x77\xa1\2hi")));
    assert_int_equal(amqp10_content_put(&again, &c), 0);
    assert_true(slice_equal(buf_slice(&again), message));
    buf_close(&scratch);
    buf_close(&again);
}

static void anything_else_is_a_body(void **state)
{
    (void)state;
    struct buf scratch = {0};
    struct amqp10_content c;
    const struct slice cases[] = {BYTES("plain bytes"), BYTES(""), BYTES("\0\x53\x75\xa0\3ab"),
                                  BYTES("\0\x53\x75\xa0\1a\0\x53\x73\xc0\1\0"), BYTES("\0\x53\x79\x40")};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        amqp10_content_read(cases[i], slice_of(NULL, 0), &scratch, &c);
        assert_true(slice_equal(c.body, cases[i]));
        assert_true(slice_equal(c.properties, BYTES("\0\0")));
    }
    buf_close(&scratch);
}

/* As RabbitMQ 3.10.8 sends a message that came by 0-9-1: what it had no place for yet are annotations of its own. */
static void a_message_of_rabbitmq_is_read(void **state)
{
    (void)state;
    struct buf scratch = {0};
    struct amqp10_content c;
    struct amqp_properties p;
    struct amqp_value v;
    struct slice message = BYTES(
        "\x00Sr\xc1j\x0a\xa3\x0dx-routing-key\xa1\x02s1\xa3\x0ax-exchange\xa1\x00\xa3\x10x-basic"
        "-priorityP\x03\xa3\x15x-basic-delivery-modeP\x02\xa3\x12x-basic-ex"
        "piration\xa1\x05"
        "60000\x00Ss\xc0"
        "2\x0d\xa1\x01m\xa0\x05guest@@\xa1\x01q\xa1\x01"
        "c\xa3\x0atext/pl"
        "ain\xa3\x04gzip@\x83\x00\x00\x01\x8b\xcf\xe5h\x00@@@\x00St\xc1R\x10\xa1\x0cx-basic-type\xa1\x01t\xa1\x0ex"
        "-basic-app-id\xa1\x01"
        "a\xa1\x01nT\x07\xa1\x03"
        "big\x81\x00\x00\x01\x00\x00\x00\x00\x00\xa1\x01s\xa1\x01x\xa1\x01"
        "bV\x01\xa1\x03"
        "x-y\xa1\x01z\xa1\x04none@\x00Su\xa0\x0a"
        "from 0-9-1");
    amqp10_content_read(message, slice_of(NULL, 0), &scratch, &c);
    assert_int_equal(amqp_properties_decode(c.properties, &p), 0);
    assert_true(slice_is(c.body, "from 0-9-1"));
    assert_true(c.exchange.data && !c.exchange.size && slice_is(c.routing_key, "s1"));
    assert_true(slice_is(p.message_id, "m") && slice_is(p.correlation_id, "c") && slice_is(p.reply_to, "q"));
    assert_true(slice_is(p.content_type, "text/plain") && slice_is(p.content_encoding, "gzip"));
    assert_true(slice_is(p.user_id, "guest") && p.timestamp == 1700000000);
    assert_true(amqp_table_find(p.headers, "big", &v) && v.type == 'l' && v.integer == INT64_C(1) << 40);
    assert_true(amqp_table_find(p.headers, "b", &v) && v.type == 't' && v.boolean);
    buf_close(&scratch);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_has_the_bytes_of_the_standard),
        cmocka_unit_test(what_has_a_place_comes_back),
        cmocka_unit_test(a_value_section_may_hold_a_described_value),
        cmocka_unit_test(a_binary_property_of_a_stream_client_is_read_as_text),
        cmocka_unit_test(the_dead_letter_history_is_converted_both_ways),
        cmocka_unit_test(what_has_no_place_is_told),
        cmocka_unit_test(messages_of_other_clients_are_read),
        cmocka_unit_test(a_message_of_rabbitmq_is_read),
        cmocka_unit_test(a_value_reaches_0_9_1_encoded_and_comes_back),
        cmocka_unit_test(anything_else_is_a_body),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
