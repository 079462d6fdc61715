/* The MQTT codec, against packets that were written by hand from the standards. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/formats/mqtt/packet.h"

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

static struct mqtt_frame frame_of(struct slice bytes)
{
    struct mqtt_frame frame;
    assert_int_equal(mqtt_frame(bytes, &frame), MQTT_FRAME_WHOLE);
    assert_int_equal(frame.size, bytes.size);
    return frame;
}

/* Compares the output, and clears it. */
static void check_output(struct buf *out, struct slice expected)
{
    assert_int_equal(out->size, expected.size);
    if (expected.size) assert_memory_equal(out->data, expected.data, expected.size);
    buf_close(out);
}

static void a_partial_packet_has_its_size_early(void **state)
{
    struct mqtt_frame frame;
    (void)state;
    assert_int_equal(mqtt_frame(BYTES("\x30\x80"), &frame), MQTT_FRAME_PARTIAL);
    assert_int_equal(frame.size, 0);
    assert_int_equal(mqtt_frame(BYTES("\x30\x80\1"), &frame), MQTT_FRAME_PARTIAL);
    assert_int_equal(frame.size, 3 + 128);
    assert_int_equal(mqtt_frame(BYTES("\x30\xff\xff\xff\x7f"), &frame), MQTT_FRAME_PARTIAL);
    assert_int_equal(frame.size, 5 + MQTT_LENGTH_MAX);
    assert_int_equal(mqtt_frame(BYTES("\x30\xff\xff\xff\xff"), &frame), MQTT_FRAME_MALFORMED);
}

static void connect_has_every_field(void **state)
{
    struct mqtt_connect c;
    struct mqtt_frame frame = frame_of(BYTES("\x10\x29\0\4MQTT\5\xf6\0\x3c"
                                             "\5\x11\0\0\1\0"
                                             "\0\2id"
                                             "\5\x18\0\0\0\7"
                                             "\0\1w\0\4gone\0\1u\0\1p"));
    (void)state;
    assert_int_equal(mqtt_decode_connect(&frame, &c), MQTT_SUCCESS);
    assert_int_equal(c.version, MQTT_5);
    assert_true(c.clean_start && c.has_will && c.will.retain && c.will.qos == 2);
    assert_int_equal(c.keep_alive_s, 60);
    assert_int_equal(mqtt_number(&c.properties, MQTT_SESSION_EXPIRY, 0), 256);
    assert_int_equal(mqtt_number(&c.properties, MQTT_RECEIVE_MAXIMUM, 9), 9);
    assert_int_equal(mqtt_number(&c.will.properties, MQTT_WILL_DELAY, 0), 7);
    assert_true(slice_is(c.client_id, "id") && slice_is(c.user, "u") && slice_is(c.password, "p"));
    assert_true(slice_is(c.will.topic, "w") && slice_is(c.will.payload, "gone"));
}

static void connect_is_checked(void **state)
{
    const struct {
        struct slice body;
        uint8_t reason;
    } cases[] = {
        {BYTES("\0\6MQIsdp\3\2\0\0\0\1i"), MQTT_SUCCESS},
        {BYTES("\0\4MQTT\4\2\0\0\0\0"), MQTT_SUCCESS},
        {BYTES("\0\4MQTT\x84\2\0\0\0\1i"), MQTT_SUCCESS}, /* a bridge */
        {BYTES("\0\4MQTT\6\2\0\0\0\1i"), MQTT_UNSUPPORTED_VERSION},
        {BYTES("\0\6MQIsdp\4\2\0\0\0\1i"), MQTT_UNSUPPORTED_VERSION},
        {BYTES("\0\4HTTP\4\2\0\0\0\1i"), MQTT_MALFORMED},
        {BYTES("\0\4MQTT\4\3\0\0\0\1i"), MQTT_MALFORMED},                /* the reserved flag */
        {BYTES("\0\4MQTT\4\x0a\0\0\0\1i"), MQTT_MALFORMED},              /* a will's QoS without a will */
        {BYTES("\0\4MQTT\4\x1e\0\0\0\1i\0\1w\0\0"), MQTT_MALFORMED},     /* QoS 3 */
        {BYTES("\0\4MQTT\4\x42\0\0\0\1i\0\1p"), MQTT_MALFORMED},         /* a password without a user */
        {BYTES("\0\4MQTT\5\x42\0\0\0\0\1i\0\1p"), MQTT_SUCCESS},         /* which MQTT 5 allows */
        {BYTES("\0\4MQTT\4\2\0\0\0\1\xff"), MQTT_MALFORMED},             /* not UTF-8 */
        {BYTES("\0\4MQTT\4\2\0\0\0\1ix"), MQTT_MALFORMED},               /* a byte too many */
        {BYTES("\0\4MQTT\4\2\0\0\0\2i"), MQTT_MALFORMED},                /* a byte too few */
        {BYTES("\0\4MQTT\5\2\0\0\3\x21\0\0\0\1i"), MQTT_PROTOCOL_ERROR}, /* Receive Maximum 0 */
        {BYTES("\0\4MQTT\5\2\0\0\3\x16\0\0\0\1i"), MQTT_PROTOCOL_ERROR}, /* data without a method */
    };
    struct mqtt_connect c;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint8_t reason = mqtt_decode_connect(&(struct mqtt_frame){.type = MQTT_CONNECT, .body = cases[i].body}, &c);
        if (reason != cases[i].reason) fail_msg("case %zu has the reason %#x", i, reason);
    }
}

static void other_packets_are_checked(void **state)
{
    const struct {
        struct slice bytes;
        uint8_t version, reason;
    } cases[] = {
        {BYTES("\x32\6\0\1t\0\1x"), MQTT_3_1_1, MQTT_SUCCESS},
        {BYTES("\x32\5\0\1t\0\0"), MQTT_3_1_1, MQTT_PROTOCOL_ERROR},     /* packet ID 0 */
        {BYTES("\x36\5\0\1t\0\1"), MQTT_3_1_1, MQTT_MALFORMED},          /* QoS 3 */
        {BYTES("\x38\3\0\1t"), MQTT_3_1_1, MQTT_MALFORMED},              /* DUP at QoS 0 */
        {BYTES("\x30\3\0\1\0"), MQTT_3_1_1, MQTT_MALFORMED},             /* U+0000 */
        {BYTES("\x30\5\0\3\xed\xa0\x80"), MQTT_3_1_1, MQTT_MALFORMED},   /* a surrogate */
        {BYTES("\x30\x08\0\1t\4\1\1\1\1"), MQTT_5, MQTT_PROTOCOL_ERROR}, /* a property twice */
        {BYTES("\x30\6\0\1t\2\1\2"), MQTT_5, MQTT_PROTOCOL_ERROR},       /* a flag of 2 */
        {BYTES("\x30\6\0\1t\2\x0b\1"), MQTT_5, MQTT_PROTOCOL_ERROR},     /* a subscription identifier */
        {BYTES("\x30\7\0\1t\3\x21\0\1"), MQTT_5, MQTT_MALFORMED},        /* a property of CONNECT */
        {BYTES("\x30\6\0\1t\2\x7f\0"), MQTT_5, MQTT_MALFORMED},          /* an unknown property */
        {BYTES("\x30\5\0\1t\x80\0"), MQTT_5, MQTT_MALFORMED},            /* a length that is not minimal */
        {BYTES("\x40\2\0\1"), MQTT_5, MQTT_SUCCESS},
        {BYTES("\x40\3\0\1\x80"), MQTT_5, MQTT_SUCCESS},
        {BYTES("\x40\3\0\1\x80"), MQTT_3_1_1, MQTT_MALFORMED},
        {BYTES("\x60\2\0\1"), MQTT_3_1_1, MQTT_MALFORMED}, /* PUBREL needs the flags 2 */
        {BYTES("\x6a\2\0\1"), MQTT_3_1_1, MQTT_MALFORMED},
        {BYTES("\x6a\2\0\1"), MQTT_3_1, MQTT_SUCCESS},
        {BYTES("\x82\2\0\1"), MQTT_3_1_1, MQTT_PROTOCOL_ERROR}, /* no filter */
        {BYTES("\xc0\1x"), MQTT_3_1_1, MQTT_MALFORMED},
        {BYTES("\xe0\0"), MQTT_5, MQTT_SUCCESS},
        {BYTES("\xf0\0"), MQTT_3_1_1, MQTT_MALFORMED},
        {BYTES("\xd0\0"), MQTT_5, MQTT_PROTOCOL_ERROR}, /* Only a server sends it. */
        {BYTES("\0\0"), MQTT_5, MQTT_MALFORMED},
    };
    struct mqtt_packet packet;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct mqtt_frame frame = frame_of(cases[i].bytes);
        uint8_t reason = mqtt_decode(&frame, cases[i].version, &packet);
        if (reason != cases[i].reason) fail_msg("case %zu has the reason %#x", i, reason);
    }
}

static uint8_t check_options(uint8_t version, uint8_t byte)
{
    const uint8_t bytes[] = {0, 1, 'f', byte};
    struct reader r = reader_of(slice_of(bytes, sizeof bytes));
    struct slice filter;
    uint8_t options;
    return mqtt_decode_filter(&r, version, &filter, &options);
}

static void subscription_options_are_checked(void **state)
{
    (void)state;
    assert_int_equal(check_options(MQTT_5, 0x2e), MQTT_SUCCESS);
    assert_int_equal(check_options(MQTT_3_1_1, 0x06), MQTT_MALFORMED);
    assert_int_equal(check_options(MQTT_5, 0x40), MQTT_MALFORMED);
    assert_int_equal(check_options(MQTT_5, 0x03), MQTT_PROTOCOL_ERROR);
    assert_int_equal(check_options(MQTT_5, 0x30), MQTT_PROTOCOL_ERROR);
}

static void replies_have_the_form_of_their_version(void **state)
{
    const struct slice none = {0};
    struct buf out = {0};
    (void)state;
    mqtt_put_connack(&out, MQTT_3_1, true, MQTT_SUCCESS, none);
    mqtt_put_connack(&out, MQTT_3_1_1, true, MQTT_SUCCESS, none);
    mqtt_put_connack(&out, MQTT_3_1_1, false, MQTT_BAD_CREDENTIALS, none);
    mqtt_put_connack(&out, MQTT_3_1_1, false, MQTT_MALFORMED, none);
    mqtt_put_connack(&out, MQTT_5, false, MQTT_BAD_CREDENTIALS, none);
    check_output(&out, BYTES("\x20\2\0\0\x20\2\1\0\x20\2\0\4\x20\3\0\x86\0"));
    mqtt_put_ack(&out, MQTT_5, MQTT_PUBREL, 258, MQTT_SUCCESS);
    mqtt_put_ack(&out, MQTT_5, MQTT_PUBACK, 1, MQTT_NO_SUBSCRIBERS);
    mqtt_put_ack(&out, MQTT_3_1_1, MQTT_PUBACK, 1, MQTT_NO_SUBSCRIBERS);
    check_output(&out, BYTES("\x62\2\1\2\x40\3\0\1\x10\x40\2\0\1"));
    mqtt_put_results(&out, MQTT_3_1_1, MQTT_SUBACK, 1, BYTES("\2\x87"));
    mqtt_put_results(&out, MQTT_5, MQTT_SUBACK, 1, BYTES("\2\x87"));
    mqtt_put_results(&out, MQTT_3_1_1, MQTT_UNSUBACK, 1, BYTES("\x11"));
    check_output(&out, BYTES("\x90\4\0\1\2\x80\x90\5\0\1\0\2\x87\xb0\2\0\1"));
    struct mqtt_message m = {.qos = 1, .retain = true, .dup = true, .topic = BYTES("t"), .payload = BYTES("x")};
    m.properties.bytes = BYTES("\1\1");
    mqtt_put_publish(&out, MQTT_3_1_1, &m, 7);
    mqtt_put_publish(&out, MQTT_5, &m, 7);
    check_output(&out, BYTES("\x3b\6\0\1t\0\7x\x3b\x09\0\1t\0\7\2\1\1x"));
}

static void the_number_of_properties_is_bounded(void **state)
{
    (void)state;
    for (unsigned count = MQTT_PROPERTIES_MAX; count <= MQTT_PROPERTIES_MAX + 1; count++) {
        struct mqtt_properties properties;
        struct buf b = {0};
        buf_put_varint(&b, UINT64_C(7) * count);
        for (unsigned i = 0; i < count; i++) mqtt_put_user_property(&b, slice_str("k"), slice_str("v"));
        struct reader r = reader_of(buf_slice(&b));
        assert_int_equal(mqtt_properties_read(&r, MQTT_PUBLISH, &properties),
                         count > MQTT_PROPERTIES_MAX ? MQTT_TOO_LARGE : 0);
        buf_close(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_number_of_properties_is_bounded),
        cmocka_unit_test(a_partial_packet_has_its_size_early),
        cmocka_unit_test(connect_has_every_field),
        cmocka_unit_test(connect_is_checked),
        cmocka_unit_test(other_packets_are_checked),
        cmocka_unit_test(subscription_options_are_checked),
        cmocka_unit_test(replies_have_the_form_of_their_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
