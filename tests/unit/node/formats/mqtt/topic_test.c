/* Topics, filters and routing keys, and the conversion of properties for other protocols. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/formats/message/table.h"
#include "node/formats/mqtt/convert.h"
#include "node/formats/mqtt/topic.h"

static void filters_are_checked(void **state)
{
    static const char *const valid[] = {"#", "+", "/", "a//b", "+/+/#", "$SYS/#", "$share/g/#", "$share", "$share/g//"};
    static const char *const invalid[] = {"",         "a#",        "#/a",       "a/+b",      "$share/",
                                          "$share/g", "$share/g/", "$share//a", "$share/+/a"};
    (void)state;
    for (size_t i = 0; i < sizeof valid / sizeof *valid; i++)
        if (!mqtt_filter_is_valid(slice_str(valid[i]))) fail_msg("%s is refused", valid[i]);
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        if (mqtt_filter_is_valid(slice_str(invalid[i]))) fail_msg("%s is accepted", invalid[i]);
    assert_true(slice_is(mqtt_filter_pattern(slice_str("$share/g/a/+")), "a/+"));
}

static void filters_match_as_the_standard_says(void **state)
{
    static const struct {
        const char *filter, *topic;
        bool matches;
    } cases[] = {{"a/#", "a", true},     {"a/#", "a/", true},      {"a/#", "a/b/c", true},     {"a/#", "ab", false},
                 {"a/+", "a", false},    {"a/+", "a/", true},      {"a/+", "a/b/c", false},    {"+/+", "/a", true},
                 {"+", "/a", false},     {"a/+/#", "a/b", true},   {"a/+/b", "a//b", true},    {"a/b", "a.b", false},
                 {"#", "$SYS/a", false}, {"+/a", "$SYS/a", false}, {"$SYS/#", "$SYS/a", true}, {"a/+", "a/$b", true}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        if (mqtt_filter_matches(slice_str(cases[i].filter), slice_str(cases[i].topic)) != cases[i].matches)
            fail_msg("%s and %s", cases[i].filter, cases[i].topic);
}

static void topics_become_keys_and_back(void **state)
{
    static const struct {
        unsigned style;
        const char *topic, *key, *back;
    } cases[] = {{0, "a/b//c", "a.b..c", "a/b//c"},
                 {0, "a.b/c", "a.b.c", "a/b/c"},
                 {MQTT_KEYS_SPARKPLUG, "spBv1.0/g", "spBv1___0.g", "spBv1.0/g"},
                 {MQTT_KEYS_ESCAPED, "a.b/*/%2E", "a%2Eb.%2A.%252E", "a.b/*/%2E"}};
    struct mqtt_name key_space, topic_space;
    uint8_t longest[MQTT_KEY_MAX + 1];
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct slice key = mqtt_topic_to_key(slice_str(cases[i].topic), cases[i].style, &key_space);
        assert_true(slice_is(key, cases[i].key));
        assert_true(slice_is(mqtt_key_to_topic(key, cases[i].style, &topic_space), cases[i].back));
    }
    assert_true(slice_is(mqtt_topic_to_key(slice_str("+/a/#"), 0, &key_space), "*.a.#"));
    memset(longest, '.', sizeof longest);
    assert_non_null(mqtt_topic_to_key(slice_of(longest, MQTT_KEY_MAX), 0, &key_space).data);
    assert_null(mqtt_topic_to_key(slice_of(longest, MQTT_KEY_MAX + 1), 0, &key_space).data);
    assert_null(mqtt_topic_to_key(slice_of(longest, MQTT_KEY_MAX), MQTT_KEYS_ESCAPED, &key_space).data);
}

static void user_properties_cannot_route_or_begin_a_transaction(void **state)
{
    static const char *const pairs[][2] = {{"a", "1"}, {"a", "2"}, {"CC", "k"}, {"BCC", "k"}, {"x-half-id", "t"}};
    struct buf list = {0}, counted = {0}, stored = {0};
    struct mqtt_message m = {.qos = 1};
    struct amqp_properties p;
    struct amqp_value value;
    struct slice text;
    (void)state;
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++)
        mqtt_put_user_property(&list, slice_str(pairs[i][0]), slice_str(pairs[i][1]));
    mqtt_put_text(&list, MQTT_RESPONSE_TOPIC, slice_str("r/1"));
    mqtt_put_number(&list, MQTT_MESSAGE_EXPIRY, 3);
    buf_put_counted(&counted, buf_slice(&list));
    struct reader r = reader_of(buf_slice(&counted));
    assert_int_equal(mqtt_properties_read(&r, MQTT_PUBLISH, &m.properties), MQTT_SUCCESS);
    mqtt_convert_to_stored(&stored, &m, 0);
    assert_int_equal(amqp_properties_decode(buf_slice(&stored), &p), 0);
    assert_int_equal(p.delivery_mode, AMQP_DELIVERY_PERSISTENT);
    assert_true(slice_is(p.expiration, "3000"));
    assert_true(amqp_table_find_string(p.headers, "a", &text) && slice_is(text, "1"));
    assert_true(amqp_table_find_string(p.headers, "x-reply-to-topic", &text) && slice_is(text, "r.1"));
    for (size_t i = 2; i < sizeof pairs / sizeof *pairs; i++)
        assert_false(amqp_table_find(p.headers, pairs[i][0], &value));
    buf_close(&list);
    buf_close(&counted);
    buf_close(&stored);
}

static void an_address_of_the_exchange_becomes_the_response_topic(void **state)
{
    static const char *const cases[][2] = {{"/exchanges/amq%2Etopic/a.b%20c%", "a/b c%"},
                                           {"/exchanges/other/a", ""},
                                           {"/exchanges/amq.topic", ""},
                                           {"/exchanges/amq.topic/%23", ""},
                                           {"queue", ""}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct amqp_properties p = {.flags = AMQP_HAS_REPLY_TO, .reply_to = slice_str(cases[i][0])};
        struct mqtt_property topic = {0};
        struct buf list = {0};
        mqtt_convert_from_stored(&list, &p, slice_str("amq.topic"), 0);
        struct reader r = reader_of(buf_slice(&list));
        assert_int_equal(mqtt_property_next(&r, &topic), *cases[i][1] != '\0');
        assert_true(slice_is(topic.value, cases[i][1]));
        buf_close(&list);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(filters_are_checked),
        cmocka_unit_test(filters_match_as_the_standard_says),
        cmocka_unit_test(topics_become_keys_and_back),
        cmocka_unit_test(user_properties_cannot_route_or_begin_a_transaction),
        cmocka_unit_test(an_address_of_the_exchange_becomes_the_response_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
