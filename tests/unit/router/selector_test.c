/* The language of JMS selectors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/sql.h"
#include "router/jms_id.h"
#include "router/members.h"
#include "router/selector_indexed.h"

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

/* The message has the headers n = 7 and s = 'x', a correlation ID, and an envelope with a subject and a creation time. */
static void expect(const char *text, bool expected)
{
    struct selector_message message;
    struct err err;
    selector_message_init(&message, BYTES("\x24\0\0\0\0\x0f\1nI\0\0\0\7\1sS\0\0\0\1x\2id"),
                          BYTES("\1\0\x1a\0\x53\x73\xc0\x15\x0a@@@\xa1\1t@@@@@\x83\0\0\0\0\0\0\x04\xd2\0"));
    struct selector *selector = selector_create(slice_str(text), &err);
    if (!selector) fail_msg("%s: %s", text, err.text);
    if (selector_matches(selector, &message) != expected) fail_msg("%s", text);
    selector_destroy(selector);
}

static void conditions_follow_jms(void **state)
{
    (void)state;
    expect(" \r\n", true);
    expect("n / 2 = 3 and n / 2.0 = 3.5 And -n / 2 = -3", true);
    expect("n between 7 and 8 AND n NOT BETWEEN 1 AND 6 and n not between 8 and missing", true);
    expect("0x1F = 31L and 017 = 15 and .5 = 5e-1 and 7f = n and 7. = 7D", true);
    expect("\"s\" in ('y', 'x') and s like '_' and date is null and $a.b is null and N is null", true);
    expect("JMSPriority = 4 and JMSDeliveryMode = 'NON_PERSISTENT' and JMSMessageID is null", true);
    expect("JMSType = 't' and JMSTimestamp = 1234 and JMSXGroupSeq is null", true);
    expect("JMSCorrelationID = 'id'", true);
    expect("JMSCorrelationID = 'i'", false);
    expect("JMSMessageID = 'id'", false);
    expect("s = 'x'", true);
    expect("(\"s\" = 'x')", true);
    expect("s = ''", false);
    expect("s = \"s\"", true);
    expect("s = \"x\"", false);
    expect("n = '7'", false);
    expect("missing = ''", false);
    expect("n = '7' or n <> '7' or s not between 1 and 2", false);
    expect("not (missing = 1) or missing not in ('x') or n / 0 = 1", false);
}

/* Both IDs of the message have the encoded value `id`. */
static bool selects_id(struct slice id, const char *text, bool lacks_jms_ids)
{
    struct buf fields = {0}, section = {0}, envelope = {0};
    struct selector_message message;
    struct err err;
    buf_put_slice(&fields, id);
    buf_put(&fields, "@@@@", 4);
    buf_put_slice(&fields, id);
    buf_put(&section, "\0\x53\x73\xd0", 4);
    buf_put_be32(&section, (uint32_t)fields.size + 4);
    buf_put_be32(&section, 6);
    buf_put_slice(&section, buf_slice(&fields));
    buf_put(&envelope, "\1\0", 2);
    buf_put_counted(&envelope, buf_slice(&section));
    selector_message_init(&message, (struct slice){0}, buf_slice(&envelope));
    message.lacks_jms_ids = lacks_jms_ids;
    struct selector *selector = selector_create(slice_str(text), &err);
    if (!selector) fail_msg("%s: %s", text, err.text);
    bool matches = selector_matches(selector, &message);
    selector_destroy(selector);
    buf_close(&fields);
    buf_close(&section);
    buf_close(&envelope);
    return matches;
}

static void expect_ids(struct slice id, const char *message_id, const char *correlation_id)
{
    char text[256];
    snprintf(text, sizeof text, "JMSMessageID = '%s' AND JMSCorrelationID = '%s'", message_id, correlation_id);
    if (!selects_id(id, text, false)) fail_msg("%s", text);
    assert_false(selects_id(id, text, true));
}

static void ids_have_the_forms_of_jms(void **state)
{
    (void)state;
    static const char uuid[] = "ID:AMQP_UUID:00010203-0405-0607-0809-0a0b0c0d0eff";
    static const char escaped[] = "ID:AMQP_STRING:ID:AMQP_ULONG:1", largest[] = "ID:AMQP_ULONG:18446744073709551615";
    expect_ids(BYTES("\x98\0\1\2\3\4\5\6\7\x08\x09\x0a\x0b\x0c\x0d\x0e\xff"), uuid, uuid);
    expect_ids(BYTES("\x44"), "ID:AMQP_ULONG:0", "ID:AMQP_ULONG:0");
    expect_ids(BYTES("\x53\x07"), "ID:AMQP_ULONG:7", "ID:AMQP_ULONG:7");
    expect_ids(BYTES("\x80\xff\xff\xff\xff\xff\xff\xff\xff"), largest, largest);
    expect_ids(BYTES("\xa0\2\x01\xab"), "ID:AMQP_BINARY:01AB", "ID:AMQP_BINARY:01AB");
    expect_ids(BYTES("\xa0\0"), "ID:AMQP_BINARY:", "ID:AMQP_BINARY:");
    expect_ids(BYTES("\xa1\1x"), "ID:AMQP_NO_PREFIX:x", "x");
    expect_ids(BYTES("\xa1\x0fID:AMQP_ULONG:1"), escaped, escaped);
    assert_true(selects_id(BYTES("\xa1\4ID:x"), "JMSMessageID IN ('ID:x', 'ID:AMQP_ULONG:1')", false));
    assert_false(selects_id(BYTES("\xa1\1"
                                  "7"),
                            "JMSCorrelationID = 'ID:AMQP_ULONG:7'", false));
    assert_true(selects_id(BYTES("@"), "JMSMessageID IS NULL OR JMSMessageID = 'ID:AMQP_ULONG:7'", false));
}

static void ids_are_found_by_prefix_and_as_replies(void **state)
{
    (void)state;
    struct slice x = BYTES("\xa1\1x"), number = BYTES("\x53\x07");
    assert_true(selects_id(x, "JMSCorrelationID = 'ID:AMQP_NO_PREFIX:x'", false));
    assert_false(selects_id(x, "JMSCorrelationID = 'ID:AMQP_NO_PREFIX:x'", true));
    assert_false(selects_id(x, "JMSCorrelationID = 'ID:AMQP_NO_PREFIX:y'", false));
    assert_true(selects_id(x, "'ID:AMQP_NO_PREFIX:x' = JMSCorrelationID", false));
    assert_true(selects_id(x, "JMSCorrelationID IN ('y', 'ID:AMQP_NO_PREFIX:x')", false));
    assert_true(selects_id(x, "JMSCorrelationID IN ('x', 'ID:AMQP_NO_PREFIX:y')", false));
    assert_true(selects_id(x, "JMSMessageID LIKE 'ID:%' AND JMSCorrelationID NOT LIKE 'ID:%'", false));
    assert_true(selects_id(number, "JMSCorrelationID LIKE 'ID:%'", false));
    assert_false(selects_id(number, "JMSCorrelationID LIKE 'ID:%'", true));
}

static void ids_of_other_protocols_and_long_ids(void **state)
{
    (void)state;
    static const uint8_t long_id[JMS_ID_BYTES_MAX + 1];
    char space[JMS_ID_TEXT_MAX];
    struct slice uuid = slice_str("urn:uuid:00010203-0405-0607-0809-0a0b0c0d0eff");
    assert_true(
        slice_is(jms_id_text(JMS_ID_SHORT, uuid, false, space), "ID:AMQP_UUID:00010203-0405-0607-0809-0a0b0c0d0eff"));
    assert_true(slice_equal(jms_id_text(JMS_ID_STRING, uuid, false, space), uuid));
    assert_non_null(jms_id_text(JMS_ID_BINARY, slice_of(long_id, JMS_ID_BYTES_MAX), true, space).data);
    assert_null(jms_id_text(JMS_ID_BINARY, slice_of(long_id, sizeof long_id), true, space).data);
    assert_null(jms_id_text(JMS_ID_STRING, slice_of(long_id, sizeof long_id), true, space).data);
}

static void many_lookups_share_an_index(void **state)
{
    (void)state;
    struct buf table = {0};
    struct table_index headers;
    struct err err;
    for (unsigned i = 0; i < 1000; i++) buf_printf(&table, "\4h%03ub%c", i, (int)(1 + i % 100));
    table_index_open(&headers, buf_slice(&table));
    struct selector *selector = selector_create(slice_str("h000 = 1 and h999 = 100 and z is null"), &err);
    for (unsigned i = 0; i < TABLE_INDEX_PATIENCE; i++)
        assert_true(selector_matches_indexed(selector, &(struct selector_message){0}, &headers, &(int64_t){INT64_MAX}));
    assert_int_equal(headers.count, 1000);
    selector_destroy(selector);
    table_index_close(&headers);
    buf_close(&table);
}

static void expect_mistake(const char *text, const char *mistake)
{
    struct err err;
    assert_null(selector_create(slice_str(text), &err));
    if (!strstr(err.text, mistake)) fail_msg("expected %s, but got %s", mistake, err.text);
}

static void mistakes_have_positions(void **state)
{
    (void)state;
    char large[SQL_SIZE_MAX + 2] = {0};
    expect_mistake("s = 'x", "at byte 5:");
    expect_mistake("n between 1 or 2", "at byte 13:");
    expect_mistake("s = 'x' or 'y'", "at byte 12:");
    expect_mistake("n = 09", "at byte 5:");
    expect_mistake("n < UTC()", "at byte 8:");
    expect_mistake("JMSRedelivered", "at byte 1:");
    expect_mistake(memset(large, '(', SQL_DEPTH_MAX + 1), "nested too deeply");
    expect_mistake(memset(large, 'n', SQL_SIZE_MAX + 1), "at most");
}

static void an_older_cluster_refuses_selectors(void **state)
{
    (void)state;
    struct slice arguments = BYTES("\x0ax-selectorS\0\0\0\3n=1"), text;
    struct err err;
    assert_false(selector_read_argument(arguments, LEVEL_OF_VERSION_1 - 1, &text, &err));
    assert_true(selector_read_argument(arguments, LEVEL_OF_VERSION_1, &text, &err));
    assert_true(slice_is(text, "n=1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conditions_follow_jms),     cmocka_unit_test(many_lookups_share_an_index),
        cmocka_unit_test(ids_have_the_forms_of_jms), cmocka_unit_test(ids_of_other_protocols_and_long_ids),
        cmocka_unit_test(ids_are_found_by_prefix_and_as_replies),
        cmocka_unit_test(mistakes_have_positions),   cmocka_unit_test(an_older_cluster_refuses_selectors)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
