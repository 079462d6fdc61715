/* A destination that refuses messages or fails while the link holds some. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/node/sites/links/shovel/scene.h"

static void refused_messages_are_held_and_sent_again_in_order(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    upgrade(&s, BRIDGE_DEST);
    start_scene(&s);
    deliver_letters(&s, "abcd");
    dest_got(&s, "a, b, c, d");
    answer(&s, 1, "+--");
    deliver_letters(&s, "e");
    two_wait(&s.two, RELAY_BACKOFF_MIN_MS);
    dest_got(&s, ""); /* d is still unanswered. */
    assert_string_equal(bridge_state_name(s.bridge), "flow");
    answer(&s, 4, "-");
    dest_got(&s, "resume, b");
    answer(&s, 5, "-");
    assert_int_equal(bridge_deadline_ms(s.bridge), s.two.now_ms + 2 * (uint64_t)RELAY_BACKOFF_MIN_MS);
    two_wait(&s.two, 2 * (uint64_t)RELAY_BACKOFF_MIN_MS);
    dest_got(&s, "resume, b");
    source_got(&s, "1..1 ack");
    answer(&s, 6, "+");
    dest_got(&s, "c, d");
    answer(&s, 7, "++");
    answer(&s, 9, "+");
    dest_got(&s, "e");
    source_got(&s, "2..2 ack, 3..4 ack, 5..5 ack");
    assert_string_equal(bridge_state_name(s.bridge), "running");
    assert_int_equal(s.bridge->relay.forwarded, 5);
    close_scene(&s);
}

static void an_unordered_destination_gets_one_message_at_a_time_while_it_refuses(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "abcde");
    dest_got(&s, "a, b, c, d, e");
    answer(&s, 1, "-+---");
    two_wait(&s.two, RELAY_BACKOFF_MIN_MS);
    dest_got(&s, "a");
    source_got(&s, "");
    answer(&s, 6, "+");
    dest_got(&s, "c");
    source_got(&s, "1..2 ack");
    two_wait(&s.two, RELAY_CALM_MS);
    answer(&s, 7, "+");
    dest_got(&s, "d, e");
    close_scene(&s);
}

static void a_source_that_counts_returns_stays_while_the_destination_fails(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "ab");
    two_cut(&s.two, BRIDGE_DEST);
    deliver_letters(&s, "c");
    assert_string_equal(bridge_state_name(s.bridge), "terminated");
    two_forget(&s.two);
    s.two.brokers[BRIDGE_DEST].confirm_now = true;
    two_wait(&s.two, 1000);
    dest_got(&s, "a, b, c");
    assert_int_equal(s.two.connects[BRIDGE_SOURCE], 1);
    assert_int_equal(s.bridge->relay.settled, 3);
    close_scene(&s);
}

static void a_source_that_does_not_count_returns_gets_its_messages_back(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    upgrade(&s, BRIDGE_SOURCE);
    two_pump(&s.two);
    const char *line = "";
    while (strncmp(line, "link ", 5) != 0) assert_true(*(line = harness_asked(&s.two.brokers[BRIDGE_SOURCE])));
    assert_null(strstr(line, "ordered"));
    start_scene(&s);
    deliver_letters(&s, "ab");
    two_cut(&s.two, BRIDGE_DEST);
    assert_null(s.bridge->ends[BRIDGE_SOURCE].client);
    assert_int_equal(s.bridge->relay.held, 0);
    close_scene(&s);
}

/* As after a consumer timeout. Each new consumer would cost the waiting messages one more delivery. */
static void after_losing_its_source_a_refused_link_consumes_only_when_there_is_room(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "ab");
    answer(&s, 1, "--");
    two_cut(&s.two, BRIDGE_SOURCE);
    two_forget(&s.two);
    two_wait(&s.two, 1000);
    dest_got(&s, "a");
    answer(&s, 1, "-");
    two_wait(&s.two, 1000);
    source_got(&s, "");
    answer(&s, 2, "+");
    source_got(&s, "consume");
    assert_int_equal(s.bridge->relay.settled, 0);
    close_scene(&s);
}

/* Otherwise each consumer timeout would send the held messages to the neighbours of the full queue again. */
static void a_refused_link_waits_before_it_reads_a_foreign_stream_again(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "ab");
    answer(&s, 1, "--");
    s.bridge->stream.kind = STREAM_CERTAIN;
    two_cut(&s.two, BRIDGE_SOURCE);
    two_forget(&s.two);
    two_wait(&s.two, 1000);
    source_got(&s, "");
    answer(&s, 1, "+");
    source_got(&s, "consume");
    close_scene(&s);
}

static void held_messages_count_once_in_the_lag(void **state)
{
    (void)state;
    struct scene s;
    open_scene(&s, SIMPLE);
    harness_queue(&s.two.brokers[BRIDGE_SOURCE], "in");
    s.two.brokers[BRIDGE_SOURCE].ready = 5;
    start_scene(&s);
    deliver_letters(&s, "abc");
    assert_int_equal(bridge_lag_messages(s.bridge), 5);
    s.two.brokers[BRIDGE_SOURCE].ready = 2;
    two_wait(&s.two, LAG_LOOK_MS);
    assert_int_equal(bridge_lag_messages(s.bridge), 5);
    close_scene(&s);
}

static void held_messages_are_bounded_in_bytes(void **state)
{
    (void)state;
    enum { BODY_SIZE = 100 << 10 };
    static const uint8_t body[BODY_SIZE];
    struct scene s;
    open_scene(&s, SIMPLE);
    start_scene(&s);
    deliver_letters(&s, "a");
    answer(&s, 1, "-");
    for (unsigned i = 0; i < RELAY_BYTES_MAX / BODY_SIZE + 10; i++) {
        deliver_message(&s, 1, slice_of("\0\0", 2), slice_of(body, sizeof body));
        two_pump(&s.two);
    }
    assert_true(client_is_paused(s.bridge->ends[BRIDGE_SOURCE].client));
    assert_true(s.bridge->relay.held_bytes < RELAY_BYTES_MAX + 2 * BODY_SIZE);
    close_scene(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refused_messages_are_held_and_sent_again_in_order),
        cmocka_unit_test(an_unordered_destination_gets_one_message_at_a_time_while_it_refuses),
        cmocka_unit_test(a_source_that_counts_returns_stays_while_the_destination_fails),
        cmocka_unit_test(a_source_that_does_not_count_returns_gets_its_messages_back),
        cmocka_unit_test(after_losing_its_source_a_refused_link_consumes_only_when_there_is_room),
        cmocka_unit_test(a_refused_link_waits_before_it_reads_a_foreign_stream_again),
        cmocka_unit_test(held_messages_count_once_in_the_lag),
        cmocka_unit_test(held_messages_are_bounded_in_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
