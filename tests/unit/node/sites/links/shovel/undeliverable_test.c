/* Messages that the destination rejects: they are kept and reported, and the others pass. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/node/sites/links/shovel/scene.h"

static void deliver_invalid(struct scene *s, uint32_t consumer, const char *body)
{
    deliver_with(s, consumer, &(struct amqp_properties){.flags = AMQP_HAS_EXPIRATION, .expiration = slice_str("soon")},
                 body);
}

static void put_padding(struct buf *headers, const char *key, size_t size)
{
    static const uint8_t zeros[300 << 10];
    amqp_table_put_string(headers, key, slice_of(zeros, size));
}

static void run_scene(struct scene *s, const char *definition)
{
    open_scene(s, definition);
    upgrade(s, BRIDGE_DEST);
    two_pump(&s->two);
    two_forget(&s->two);
}

static void a_large_message_is_set_aside_without_duplicates_and_retried(void **state)
{
    (void)state;
    static const uint8_t large[2000] = "large";
    struct scene s;
    run_scene(&s, SIMPLE);
    s.two.brokers[BRIDGE_DEST].settings.message_size_max = 1000;
    deliver_message(&s, 1, slice_of("\0\0", 2), slice_str("a"));
    deliver_message(&s, 1, slice_of("\0\0", 2), slice_of(large, sizeof large));
    deliver_letters(&s, "bc");
    dest_got(&s, "a, resume, resume, b, c");
    source_got(&s, "1..1 ack, 3..4 ack");
    assert_string_equal(bridge_state_name(s.bridge), "running");
    assert_int_equal(s.bridge->relay.undeliverable.count, 1);
    assert_non_null(strstr(s.bridge->relay.undeliverable.reason, "message size 2000 is larger"));
    two_wait(&s.two, UNDELIVERABLE_RETRY_MIN_MS);
    source_got(&s, "");
    s.two.brokers[BRIDGE_DEST].settings.message_size_max = 2000;
    two_wait(&s.two, 3 * (uint64_t)UNDELIVERABLE_RETRY_MIN_MS);
    source_got(&s, "2..2 ack");
    assert_int_equal(s.bridge->relay.undeliverable.count, 0);
    assert_int_equal(s.two.connects[BRIDGE_DEST], 1);
    close_scene(&s);
}

static void a_message_that_looks_like_the_others_is_found_too(void **state)
{
    (void)state;
    struct scene s;
    run_scene(&s, SIMPLE);
    deliver_message(&s, 1, slice_of("\0\0", 2), slice_str("a"));
    deliver_invalid(&s, 1, "bad");
    deliver_letters(&s, "b");
    assert_int_equal(s.bridge->relay.undeliverable.count, 1);
    assert_non_null(strstr(s.bridge->relay.undeliverable.reason, "invalid expiration"));
    source_got(&s, "1..1 ack, 3..3 ack");
    close_scene(&s);
}

static void undeliverable_messages_do_not_use_up_the_prefetch(void **state)
{
    (void)state;
    struct scene s;
    run_scene(&s, "{" URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\",\"src-prefetch-count\":1,"
                  "\"src-consumer-name\":\"mine\"}");
    for (uint32_t consumer = 1; consumer <= 2; consumer++) {
        deliver_invalid(&s, consumer, "bad");
        two_pump(&s.two);
        source_got(&s, "consume, cancel");
    }
    deliver_message(&s, 3, slice_of("\0\0", 2), slice_str("a"));
    two_pump(&s.two);
    source_got(&s, "3..3 ack");
    close_scene(&s);
}

static void a_missing_exchange_fails_the_link_if_all_messages_go_there(void **state)
{
    (void)state;
    struct scene s;
    run_scene(&s, "{" URIS ",\"src-queue\":\"in\",\"dest-exchange\":\"missing\"}");
    deliver_letters(&s, "a");
    assert_string_equal(bridge_state_name(s.bridge), "terminated");
    assert_int_equal(s.bridge->relay.undeliverable.count, 0);
    close_scene(&s);
    run_scene(&s, "{" URIS ",\"src-queue\":\"in\"}");
    two_deliver(&s.two, "to the exchange x");
    assert_string_equal(bridge_state_name(s.bridge), "running");
    assert_int_equal(s.bridge->relay.undeliverable.count, 1);
    close_scene(&s);
}

static void added_headers_do_not_stop_a_message(void **state)
{
    (void)state;
    for (int extension = 0; extension <= 1; extension++) {
        struct scene s;
        struct buf headers = {0};
        open_scene(&s, "{" URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\",\"dest-add-forward-headers\":true}");
        if (extension) upgrade(&s, BRIDGE_DEST);
        two_pump(&s.two);
        two_forget(&s.two);
        put_padding(&headers, "trace", CLIENT_FRAME_MAX - 50);
        put_padding(&headers, "x-delivery-count", 50); /* With it, the delivery exceeds frame_max too. */
        deliver_headers(&s, &headers, "a");
        dest_got(&s, "a");
        put_padding(&headers, "trace", 300 << 10);
        deliver_headers(&s, &headers, "b");
        deliver_letters(&s, "c");
        dest_got(&s, "c");
        assert_non_null(strstr(s.bridge->relay.undeliverable.reason, "frame_max"));
        close_scene(&s);
    }
}

static void a_message_that_closes_the_connection_holds_up_no_other(void **state)
{
    (void)state;
    struct scene s;
    run_scene(&s, SIMPLE);
    deliver_message(&s, 1, slice_of("\x80\0\x09", 3), slice_str("damaged"));
    deliver_letters(&s, "a");
    for (int i = 0; i < 5; i++) two_wait(&s.two, 1000);
    source_got(&s, "2..2 ack");
    assert_int_equal(s.bridge->relay.undeliverable.count, 1);
    assert_true(s.two.connects[BRIDGE_DEST] > 3); /* It is retried without a restart. */
    assert_int_equal(s.two.connects[BRIDGE_SOURCE], 1);
    close_scene(&s);
}

static void an_unusually_large_message_that_is_always_refused_lets_the_others_pass(void **state)
{
    (void)state;
    struct scene s;
    uint64_t number = 1;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_message(&s, 1, slice_of("\0\0", 2), slice_str("larger"));
    deliver_letters(&s, "a");
    answer(&s, number++, "-");
    for (uint64_t end_ms = s.two.now_ms + RELAY_TOO_LARGE_MS; s.two.now_ms < end_ms;) {
        assert_int_equal(s.bridge->relay.undeliverable.count, 0);
        answer(&s, number++, "-");
        two_forget(&s.two);
        two_wait(&s.two, RELAY_BACKOFF_MAX_MS);
    }
    dest_got(&s, "a");
    assert_int_equal(s.bridge->relay.undeliverable.count, 1);
    close_scene(&s);
}

/* Refuses all publishes for `ms`. */
static void refuse_for(struct scene *s, uint64_t *number, uint64_t ms)
{
    for (uint64_t end_ms = s->two.now_ms + ms; s->two.now_ms < end_ms;) {
        if (s->bridge->relay.in_flight) answer(s, (*number)++, "-");
        two_wait(&s->two, RELAY_BACKOFF_MAX_MS);
    }
}

static void a_link_with_prefetch_1_looks_past_large_messages_that_are_always_refused(void **state)
{
    (void)state;
    struct scene s;
    uint64_t number = 1;
    open_scene(&s, "{" URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\",\"src-prefetch-count\":1}");
    start_scene(&s);
    deliver_message(&s, 1, slice_of("\0\0", 2), slice_str("larger"));
    two_pump(&s.two);
    refuse_for(&s, &number, 2 * (uint64_t)RELAY_TOO_LARGE_MS);
    source_got(&s, "consume, cancel");
    deliver_message(&s, 2, slice_of("\0\0", 2), slice_str("as large"));
    two_pump(&s.two);
    source_got(&s, "consume, cancel");
    assert_int_equal(s.bridge->relay.undeliverable.count, 0);
    deliver_message(&s, 3, slice_of("\0\0", 2), slice_str("a"));
    two_pump(&s.two);
    for (int i = 0; i < 30 && s.bridge->relay.undeliverable.count < 2; i++) refuse_for(&s, &number, 1);
    assert_int_equal(s.bridge->relay.undeliverable.count, 2);
    two_forget(&s.two);
    answer(&s, number, "+");
    source_got(&s, "3..3 ack");
    close_scene(&s);
}

/* Its source may have delivered a higher sequence on an earlier connection, or to another link. */
static void sequences_are_hidden_from_a_warren_that_would_check_them(void **state)
{
    (void)state;
    for (int extension = 0; extension <= 1; extension++) {
        struct scene s;
        open_scene(&s,
                   "{\"src-uri\":\"amqp://\",\"dest-uri\":\"amqp://far\",\"src-queue\":\"in\",\"dest-queue\":\"out\"}");
        if (extension) upgrade(&s, BRIDGE_DEST);
        two_pump(&s.two);
        two_forget(&s.two);
        deliver_sequenced(&s, "one", 1);
        dest_got(&s, "one");
        assert_int_equal(s.two.brokers[BRIDGE_DEST].published_sequence, extension);
        close_scene(&s);
    }
}

/* Each consumer timeout of a broker that cannot park would bring the message nearer to its delivery limit. */
static void a_message_whose_returns_are_counted_is_not_consumed_again_and_again(void **state)
{
    (void)state;
    static const uint8_t large[2000] = "large";
    for (uint64_t returns = 0; returns < 2; returns++) {
        struct scene s;
        run_scene(&s, SIMPLE);
        struct harness *source = &s.two.brokers[BRIDGE_SOURCE];
        struct session_delivery d = {.group = 1,
                                     .consumer = 1,
                                     .dseq = ++source->dseq,
                                     .redelivered = true,
                                     .delivery_count = returns,
                                     .content = {slice_str(""), slice_str("in"), slice_of("\0\0", 2), slice_of(large, sizeof large)}};
        s.two.brokers[BRIDGE_DEST].settings.message_size_max = 1000;
        session_deliver(source->session, BRIDGE_CHANNEL, &d);
        two_pump(&s.two);
        assert_int_equal(s.bridge->relay.undeliverable.count, 1);
        two_cut(&s.two, BRIDGE_SOURCE);
        two_forget(&s.two);
        for (int i = 0; i < 3; i++) two_wait(&s.two, UNDELIVERABLE_RETRY_MIN_MS);
        source_got(&s, returns ? "" : "consume");
        assert_string_equal(bridge_state_name(s.bridge), returns ? "flow" : "running");
        s.two.brokers[BRIDGE_DEST].settings.message_size_max = 2000;
        for (int i = 0; i < 8; i++) two_wait(&s.two, UNDELIVERABLE_RETRY_MIN_MS);
        source_got(&s, returns ? "consume" : "");
        assert_int_equal(s.bridge->relay.undeliverable.count, 0);
        close_scene(&s);
    }
}

static void a_restart_lets_a_link_with_a_probe_consume_again(void **state)
{
    (void)state;
    static const uint8_t large[2000] = "large";
    struct scene s;
    run_scene(&s, SIMPLE);
    struct harness *source = &s.two.brokers[BRIDGE_SOURCE];
    struct session_delivery d = {.group = 1,
                                 .consumer = 1,
                                 .dseq = ++source->dseq,
                                 .redelivered = true,
                                 .delivery_count = 1,
                                 .content = {slice_str(""), slice_str("in"), slice_of("\0\0", 2), slice_of(large, sizeof large)}};
    s.two.brokers[BRIDGE_DEST].settings.message_size_max = 1000;
    session_deliver(source->session, BRIDGE_CHANNEL, &d);
    two_pump(&s.two);
    two_cut(&s.two, BRIDGE_SOURCE);
    for (int i = 0; i < 3; i++) two_wait(&s.two, UNDELIVERABLE_RETRY_MIN_MS);
    assert_string_equal(bridge_state_name(s.bridge), "flow");
    two_forget(&s.two);
    bridge_restart_gracefully(s.bridge, "restarted");
    for (int i = 0; i < 8; i++) two_wait(&s.two, UNDELIVERABLE_RETRY_MIN_MS);
    assert_string_equal(bridge_state_name(s.bridge), "running");
    source_got(&s, "consume");
    close_scene(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_message_is_set_aside_without_duplicates_and_retried),
        cmocka_unit_test(a_message_whose_returns_are_counted_is_not_consumed_again_and_again),
        cmocka_unit_test(a_restart_lets_a_link_with_a_probe_consume_again),
        cmocka_unit_test(a_message_that_looks_like_the_others_is_found_too),
        cmocka_unit_test(undeliverable_messages_do_not_use_up_the_prefetch),
        cmocka_unit_test(a_missing_exchange_fails_the_link_if_all_messages_go_there),
        cmocka_unit_test(added_headers_do_not_stop_a_message),
        cmocka_unit_test(a_message_that_closes_the_connection_holds_up_no_other),
        cmocka_unit_test(an_unusually_large_message_that_is_always_refused_lets_the_others_pass),
        cmocka_unit_test(a_link_with_prefetch_1_looks_past_large_messages_that_are_always_refused),
        cmocka_unit_test(sequences_are_hidden_from_a_warren_that_would_check_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
