/* Consumers of logs: what they want of it, and how far one with a name has got. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/amqp10/content.h"
#include "node/formats/message/properties.h"
#include "node/protocols/common/log_filter.h"
#include "node/queue/machine/log_filter.h"
#include "replication/store/run.h"
#include "tests/unit/node/protocols/amqp/session/harness.h"

/* --- a log behind the session --- */

static void fake_read(void *self, struct backend_channel *c, const struct backend_reader *r)
{
    struct harness *h = self;
    harness_log(h, "read %u from=%u value=%llu name=%.*s", r->id, r->from, (unsigned long long)r->value, TEXT(r->name));
    fake_question(h, c,
                  &(struct backend_reply){.result.position.offset = h->ready,
                                          .result.position.not_before_ms = r->from == LOG_TIME ? r->value : 0});
}

static void fake_read_more(void *self, struct backend_channel *c, uint32_t id)
{
    (void)self, (void)c, (void)id;
}

static void fake_read_end(void *self, struct backend_channel *c, uint32_t id)
{
    (void)c;
    harness_log(self, "end %u", id);
}

static void fake_store_offset(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, struct slice name,
                              uint64_t offset)
{
    (void)c, (void)group, (void)queue;
    harness_log(self, "store %.*s %llu", TEXT(name), (unsigned long long)offset);
}

static void open_log(struct harness *h)
{
    struct buf arguments = {0};
    struct topology_result result;
    harness_open(h);
    h->backend.read = fake_read;
    h->backend.read_more = fake_read_more;
    h->backend.read_end = fake_read_end;
    h->backend.store_offset = fake_store_offset;
    amqp_table_put_string(&arguments, "x-queue-type", slice_str("stream"));
    struct topology_command declare = {.type = TOPOLOGY_QUEUE_DECLARE,
                                       .vhost = slice_str("/"),
                                       .name = slice_str("log"),
                                       .durable = true,
                                       .arguments = buf_slice(&arguments)};
    harness_apply(h, &declare, &result);
    assert_int_equal(result.reply_code, 0);
    buf_close(&arguments);
    struct amqp_method m = amqp_method_of(AMQP_BASIC_QOS);
    m.basic_qos.prefetch_count = 10;
    say(h, 1, &m);
    hears(h, "1 basic.qos-ok");
}

static void consume(struct harness *h, struct buf *arguments)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_CONSUME);
    m.basic_consume.queue = slice_str("log");
    m.basic_consume.consumer_tag = slice_str("c");
    m.basic_consume.arguments = buf_slice(arguments);
    say(h, 1, &m);
    buf_close(arguments);
}

static void put_message(struct buf *entries, const char *body)
{
    struct buf headers = {0}, properties = {0};
    amqp_table_put_string(&headers, "x-stream-filter-value", slice_of(body, 1));
    amqp_properties_encode(&properties,
                           &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(&headers)});
    amqp10_content_put(
        entries, &(struct amqp10_content){slice_str("x"), slice_str("k"), buf_slice(&properties), slice_str(body)});
    buf_close(&headers);
    buf_close(&properties);
}

/* The next messages in a line with these tags, one with each body. `put`: NULL if the bodies are all that there is, as
 * from a client of the stream protocol. */
static void come_with(struct harness *h, uint64_t first, const char *const *bodies, const char *tags,
                      void (*put)(struct buf *entries, const char *body))
{
    struct buf entries = {0}, piece = {0};
    struct run_line line = {.first = first, .ms = first * 1000, .flags = RUN_FILTERED};
    for (; *tags; tags++) log_filter_add(line.filter, slice_of(tags, 1));
    for (; *bodies; bodies++, line.messages++, line.entries++) {
        size_t at = entries.size;
        buf_put(&entries, "\0\0\0", 4);
        if (put) put(&entries, *bodies);
        else buf_put_slice(&entries, slice_str(*bodies));
        entries.data[at + 3] = (uint8_t)(entries.size - at - 4);
    }
    line.size = (uint32_t)entries.size;
    buf_put_le32(&piece, 1);
    buf_put_le32(&piece, RUN_VERSION);
    buf_put(&piece, &line, sizeof line);
    buf_put_slice(&piece, buf_slice(&entries));
    struct blob *blob = blob_copy(piece.data, piece.size);
    session_piece(h->session, 1, 1, (struct part){blob, 0, blob->size}, first + line.messages);
    assert_false(session_drop_range(h->session, 1, 1, &first)); /* Otherwise a node without memory would read it forever. */
    session_turn_end(h->session, h->now_ms);
    blob_unref(blob);
    buf_close(&entries);
    buf_close(&piece);
}

/* Their first letters are their tags. */
static void come(struct harness *h, uint64_t first, const char *const *bodies)
{
    char tags[16] = {0};
    for (int i = 0; bodies[i]; i++) tags[i] = *bodies[i];
    come_with(h, first, bodies, tags, put_message);
}

static void hears_bodies(struct harness *h, const char *const *bodies)
{
    char line[32];
    for (; *bodies; bodies++) {
        harness_line(h); /* basic.deliver */
        harness_line(h); /* header */
        snprintf(line, sizeof line, "1 body %s", *bodies);
        hears(h, line);
    }
    hears_nothing(h);
}

#define bodies(...) ((const char *const[]){__VA_ARGS__, NULL})

static void batches_before_the_starting_time_are_skipped(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    open_log(&h);
    amqp_table_put_timestamp(&arguments, "x-stream-offset", 2);
    consume(&h, &arguments);
    hears(&h, "1 basic.consume-ok consumer_tag=\"c\"");
    come(&h, 0, bodies("a", "b"));
    come(&h, 2, bodies("c"));
    hears_bodies(&h, bodies("c"));
    harness_close(&h);
}

/* --- names --- */

static void named(struct harness *h)
{
    struct buf arguments = {0};
    open_log(h);
    h->ready = 5;
    amqp_table_put_string(&arguments, "x-stream-offset", slice_str("first"));
    amqp_table_put_string(&arguments, "x-stream-reference", slice_str("billing"));
    consume(h, &arguments);
    asked(h, "read 1 from=1 value=0 name=billing");
    hears(h, "1 basic.consume-ok consumer_tag=\"c\"");
}

static void acks_store_the_offset_up_to_which_all_is_acked(void **state)
{
    (void)state;
    struct harness h;
    named(&h);
    come(&h, 5, bodies("a", "b", "c", "d"));
    hears_bodies(&h, bodies("a", "b", "c", "d"));
    asked_nothing(&h);
    say_ack(&h, 1, 1, false);
    asked(&h, "store billing 5");
    say_ack(&h, 1, 3, false);
    asked(&h, "store billing 5");
    say_ack(&h, 1, 2, false);
    asked(&h, "store billing 7");
    say_ack(&h, 1, 0, true);
    asked(&h, "store billing 8");
    asked_nothing(&h);
    harness_close(&h);
}

static void reject(struct harness *h, uint64_t tag, bool requeue)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_REJECT);
    m.basic_reject.delivery_tag = tag;
    m.basic_reject.requeue = requeue;
    say(h, 1, &m);
}

static void the_stored_offset_stays_before_a_requeued_message(void **state)
{
    (void)state;
    struct harness h;
    named(&h);
    come(&h, 5, bodies("a", "b", "c", "d"));
    reject(&h, 1, false);
    asked(&h, "store billing 5");
    reject(&h, 2, true);
    asked_nothing(&h);
    say_ack(&h, 1, 4, true);
    asked(&h, "store billing 5");
    harness_close(&h);
}

static void a_reader_that_begins_at_the_end_stores_where_that_was(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    open_log(&h);
    h.ready = 5;
    amqp_table_put_string(&arguments, "x-stream-reference", slice_str("billing"));
    consume(&h, &arguments);
    asked(&h, "read 1 from=3 value=0 name=billing");
    come(&h, 5, bodies("a"));
    asked(&h, "store billing 4");
    harness_close(&h);
}

static void what_is_acked_after_the_cancel_counts(void **state)
{
    (void)state;
    struct harness h;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_CANCEL);
    named(&h);
    come(&h, 5, bodies("a", "b"));
    m.basic_cancel.consumer_tag = slice_str("c");
    say(&h, 1, &m);
    asked(&h, "end 1");
    say_ack(&h, 1, 1, false);
    asked(&h, "store billing 5");
    say_ack(&h, 1, 2, false);
    asked(&h, "store billing 6");
    harness_close(&h);
}

static void an_ack_right_before_the_channel_closes_counts(void **state)
{
    (void)state;
    struct harness h;
    named(&h);
    come(&h, 5, bodies("a", "b"));
    struct amqp_method ack = amqp_method_of(AMQP_BASIC_ACK), end = amqp_method_of(AMQP_CHANNEL_CLOSE);
    ack.basic_ack.delivery_tag = 1;
    amqp_method_put(&h.input, 1, &ack);
    say(&h, 1, &end);
    asked(&h, "store billing 5");
    asked(&h, "close 1");
    harness_close(&h);
}

static void a_transaction_stores_when_it_is_committed(void **state)
{
    (void)state;
    struct harness h;
    named(&h);
    say_empty(&h, 1, AMQP_TX_SELECT);
    come(&h, 5, bodies("a", "b"));
    say_ack(&h, 1, 1, false);
    say_empty(&h, 1, AMQP_TX_ROLLBACK);
    asked_nothing(&h);
    say_ack(&h, 1, 1, false);
    asked_nothing(&h);
    say_empty(&h, 1, AMQP_TX_COMMIT);
    asked(&h, "store billing 5");
    harness_close(&h);
}

/* --- offsets --- */

static void an_offset_that_is_still_to_come_is_waited_for(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    open_log(&h);
    h.ready = 1; /* the end */
    amqp_table_put_integer(&arguments, "x-stream-offset", 3);
    consume(&h, &arguments);
    asked(&h, "read 1 from=4 value=3 name=");
    hears(&h, "1 basic.consume-ok consumer_tag=\"c\"");
    come(&h, 1, bodies("a", "b"));
    hears_nothing(&h);
    come(&h, 3, bodies("c", "d"));
    hears_bodies(&h, bodies("c", "d"));
    harness_close(&h);
}

static void a_global_prefetch_is_no_consumers(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_QOS);
    open_log(&h);
    m.basic_qos.prefetch_count = 0;
    say(&h, 1, &m);
    hears(&h, "1 basic.qos-ok");
    m.basic_qos.prefetch_count = 5;
    m.basic_qos.global = true;
    say(&h, 1, &m);
    hears(&h, "1 basic.qos-ok");
    consume(&h, &arguments);
    hears(&h,
          "1 channel.close reply_code=406 reply_text=\"PRECONDITION_FAILED - consumer prefetch count is not set for "
          "stream queue 'log' in vhost '/'\" class_id=60 method_id=20");
    harness_close(&h);
}

/* --- filters --- */

static void only_what_is_wanted_comes(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    open_log(&h);
    size_t at = amqp_table_open_array(&arguments, "x-filter");
    struct amqp_value tag = {.type = 'S', .bytes = slice_str("a")};
    amqp_array_put_value(&arguments, &tag);
    tag.bytes = slice_str("c");
    amqp_array_put_value(&arguments, &tag);
    amqp_nested_close(&arguments, at);
    amqp_table_put_string(&arguments, "x-stream-reference", slice_str("r"));
    consume(&h, &arguments);
    asked(&h, "read 1 from=3 value=0 name=r");
    hears(&h, "1 basic.consume-ok consumer_tag=\"c\"");
    come(&h, 0, bodies("a1", "b1", "c1", "a2", "d1", "b2"));
    hears_bodies(&h, bodies("a1", "c1", "a2"));
    asked(&h, "store r 18446744073709551615"); /* before the first message */
    say_ack(&h, 1, 2, true);
    asked(&h, "store r 2");
    say_ack(&h, 1, 3, true);
    asked(&h, "store r 5"); /* what is not wanted is done with, too */
    harness_close(&h);
}

static void reads_only(struct harness *h, const char *tag)
{
    struct buf arguments = {0};
    open_log(h);
    amqp_table_put_string(&arguments, "x-stream-filter", slice_str(tag));
    amqp_table_put_string(&arguments, "x-stream-reference", slice_str("r"));
    amqp_table_put_string(&arguments, "x-stream-offset", slice_str("first"));
    consume(h, &arguments);
    asked(h, "read 1 from=1 value=0 name=r");
    hears(h, "1 basic.consume-ok consumer_tag=\"c\"");
}

static void lines_without_the_tag_are_not_looked_at(void **state)
{
    (void)state;
    struct harness h;
    reads_only(&h, "a");
    come_with(&h, 0, bodies("a1", "a2"), "xyz", put_message); /* whatever is in them */
    hears_nothing(&h);
    come(&h, 2, bodies("a3"));
    hears_bodies(&h, bodies("a3"));
    come_with(&h, 3, bodies("a4"), "xyz", put_message);
    say_ack(&h, 1, 1, false);
    asked(&h, "store r 3");
    harness_close(&h);
}

static void a_tag_beside_the_message_lets_its_line_through(void **state)
{
    (void)state;
    struct harness h;
    reads_only(&h, "a");
    come_with(&h, 0, bodies("b1", "b2"), "bc", NULL);
    hears_nothing(&h);
    come_with(&h, 2, bodies("a1", "b3"), "ab", NULL);
    hears_bodies(&h, bodies("a1", "b3")); /* nobody else knows which of both it was */
    harness_close(&h);
}

static bool takes(struct buf *arguments, struct slice headers)
{
    struct log_filter f;
    const char *key;
    char why[LOG_FILTER_WHY_MAX];
    assert_true(log_filter_read(buf_slice(arguments), &f, &key, why));
    return log_filter_takes(&f, headers, false);
}

static void headers_match_as_in_a_headers_exchange(void **state)
{
    (void)state;
    struct buf all = {0}, any = {0}, headers = {0};
    size_t at = amqp_table_open_table(&all, "x-filter");
    amqp_table_put_string(&all, "region", slice_str("eu"));
    amqp_table_put_integer(&all, "size", 3);
    amqp_nested_close(&all, at);
    at = amqp_table_open_table(&any, "x-filter");
    amqp_table_put_string(&any, "x-match", slice_str("any"));
    amqp_table_put_string(&any, "region", slice_str("eu"));
    amqp_table_put_integer(&any, "size", 3);
    amqp_nested_close(&any, at);
    assert_false(takes(&all, (struct slice){0}));
    assert_false(takes(&any, (struct slice){0}));
    amqp_table_put_string(&headers, "region", slice_str("eu"));
    assert_false(takes(&all, buf_slice(&headers)));
    assert_true(takes(&any, buf_slice(&headers)));
    amqp_table_put_integer(&headers, "size", 3);
    assert_true(takes(&all, buf_slice(&headers)));
    buf_close(&all);
    buf_close(&any);
    buf_close(&headers);
}

static void properties_are_named_beside_headers(void **state)
{
    (void)state;
    struct buf arguments = {0}, headers = {0}, properties = {0}, space = {0};
    struct log_filter f;
    const char *key;
    char why[LOG_FILTER_WHY_MAX];
    size_t at = amqp_table_open_table(&arguments, "x-filter");
    amqp_table_put_string(&arguments, "properties.type", slice_str("order"));
    amqp_table_put_integer(&arguments, "properties.priority", 3);
    amqp_table_put_string(&arguments, "region", slice_str("eu"));
    amqp_nested_close(&arguments, at);
    assert_true(log_filter_read(buf_slice(&arguments), &f, &key, why));
    amqp_table_put_string(&headers, "region", slice_str("eu"));
    struct amqp_properties p = {.flags = AMQP_HAS_HEADERS | AMQP_HAS_TYPE | AMQP_HAS_PRIORITY,
                                .headers = buf_slice(&headers),
                                .type = slice_str("order"),
                                .priority = 3};
    amqp_properties_encode(&properties, &p);
    assert_true(log_filter_takes(&f, log_filter_see(&f, buf_slice(&properties), &space), false));
    p.type = slice_str("bill");
    buf_clear(&properties);
    amqp_properties_encode(&properties, &p);
    assert_false(log_filter_takes(&f, log_filter_see(&f, buf_slice(&properties), &space), false));
    buf_close(&arguments);
    buf_close(&headers);
    buf_close(&properties);
    buf_close(&space);
}

static void messages_without_a_tag_come_only_if_they_are_asked_for(void **state)
{
    (void)state;
    struct buf arguments = {0}, tagged = {0};
    amqp_table_put_string(&arguments, "x-stream-filter", slice_str("a"));
    amqp_table_put_string(&tagged, "x-stream-filter-value", slice_str("b"));
    assert_false(takes(&arguments, (struct slice){0}));
    amqp_table_put_bool(&arguments, "x-stream-match-unfiltered", true);
    assert_true(takes(&arguments, (struct slice){0}));
    assert_false(takes(&arguments, buf_slice(&tagged)));
    buf_close(&arguments);
    buf_close(&tagged);
}

static void what_is_no_filter_is_refused(void **state)
{
    (void)state;
    struct harness h;
    struct buf arguments = {0};
    open_log(&h);
    amqp_table_put_bool(&arguments, "x-filter", true);
    consume(&h, &arguments);
    hears(&h,
          "1 channel.close reply_code=406 reply_text=\"PRECONDITION_FAILED - invalid arg 'x-filter' for queue 'log' "
          "in vhost '/': expected a string, an array of strings or a table of headers\" class_id=60 method_id=20");
    say_empty(&h, 1, AMQP_CHANNEL_CLOSE_OK);
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(acks_store_the_offset_up_to_which_all_is_acked),
        cmocka_unit_test(what_is_acked_after_the_cancel_counts),
        cmocka_unit_test(the_stored_offset_stays_before_a_requeued_message),
        cmocka_unit_test(a_reader_that_begins_at_the_end_stores_where_that_was),
        cmocka_unit_test(an_ack_right_before_the_channel_closes_counts),
        cmocka_unit_test(a_transaction_stores_when_it_is_committed),
        cmocka_unit_test(an_offset_that_is_still_to_come_is_waited_for),
        cmocka_unit_test(a_global_prefetch_is_no_consumers),
        cmocka_unit_test(batches_before_the_starting_time_are_skipped),
        cmocka_unit_test(only_what_is_wanted_comes),
        cmocka_unit_test(headers_match_as_in_a_headers_exchange),
        cmocka_unit_test(properties_are_named_beside_headers),
        cmocka_unit_test(messages_without_a_tag_come_only_if_they_are_asked_for),
        cmocka_unit_test(what_is_no_filter_is_refused),
        cmocka_unit_test(lines_without_the_tag_are_not_looked_at),
        cmocka_unit_test(a_tag_beside_the_message_lets_its_line_through),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
