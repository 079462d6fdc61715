/* Single active consumers, as a client sees them. The fake broker takes everybody into a team; the test says whose turn it
 * is. */
#include "tests/unit/node/protocols/stream/talk.h"

static const struct stream_offset from_first = {STREAM_OFFSET_FIRST, 0}, from_next = {STREAM_OFFSET_NEXT, 0};


static void join(struct harness *h, uint8_t id, const char *name, const char *super, uint16_t code)
{
    struct buf b = {0};
    struct stream_frame f = {
        .key = STREAM_SUBSCRIBE, .id = id, .stream = slice_str("s"), .offset = from_first, .credit = 2};
    const char *pairs[][2] = {{"single-active-consumer", "true"}, {"name", name}, {"super-stream", super}};
    for (size_t i = 0; i < 3; i++) {
        if (!pairs[i][1]) continue;
        stream_item_put(&b, STREAM_PAIRS,
                        &(struct stream_item){.text = slice_str(pairs[i][0]), .value = slice_str(pairs[i][1])});
        f.properties.count++;
    }
    f.properties.items = buf_slice(&b);
    ask(h, f);
    expect(h, STREAM_SUBSCRIBE, code);
    buf_close(&b);
}

/* The client is asked, and answers. */
static void turn(struct harness *h, uint8_t id, bool active, struct stream_offset answer)
{
    session_activate(h->session, 1, id + 1u, active);
    struct stream_frame f = hears(h);
    assert_int_equal(f.key, STREAM_CONSUMER_UPDATE);
    assert_false(f.answer);
    assert_int_equal(f.id, id);
    assert_int_equal(f.active, active);
    say(h, (struct stream_frame){.key = STREAM_CONSUMER_UPDATE,
                                 .answer = true,
                                 .correlation = f.correlation,
                                 .code = STREAM_OK,
                                 .offset = answer});
}

static void only_the_active_one_reads(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "ab");
    expect_confirm(&h, 1, 1, 2);
    join(&h, 5, "team", NULL, STREAM_OK);
    assert_int_equal(h.joined.reader, 6);
    assert_int_equal(h.joined.place, 0);
    expect_nothing(&h);
    turn(&h, 5, true, (struct stream_offset){0}); /* where it said when it subscribed */
    expect_chunk(&h, 5, 0, "ab");
    session_activate(h.session, 1, 6, true); /* told again by a new leader */
    expect_nothing(&h);
    turn(&h, 5, false, (struct stream_offset){0});
    assert_int_equal(h.left.reader, 6);
    assert_true(h.left.stays);
    publish(&h, 1, 3, "c");
    expect_confirm(&h, 1, 3, 1);
    expect_nothing(&h);
    turn(&h, 5, true, (struct stream_offset){STREAM_OFFSET_AT, 1});
    expect_chunk(&h, 5, 1, "b");
    say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 5, .credit = 1});
    expect_chunk(&h, 5, 2, "c");
    harness_close(&h);
}

static void credit_waits_for_the_turn(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    join(&h, 1, "team", NULL, STREAM_OK);
    say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 1, .credit = 1});
    struct stream_frame f = hears(&h);
    assert_int_equal(f.key, STREAM_CREDIT);
    assert_int_equal(f.code, STREAM_PRECONDITION_FAILED);
    turn(&h, 1, true, from_next);
    for (uint64_t id = 1; id <= 3; id++) {
        publish(&h, 1, id, "a");
        expect_chunk(&h, 1, id - 1, "a");
        expect_confirm(&h, 1, id, 1);
    }
    publish(&h, 1, 4, "a");
    expect_confirm(&h, 1, 4, 1);
    expect_nothing(&h);
    harness_close(&h);
}

static void a_team_has_a_name(void **state)
{
    (void)state;
    struct harness h = {0};
    char name[300] = {0};
    open_with_stream(&h);
    join(&h, 1, NULL, NULL, STREAM_PRECONDITION_FAILED);
    memset(name, 'n', 256);
    join(&h, 1, name, NULL, STREAM_PRECONDITION_FAILED);
    name[255] = 0;
    join(&h, 1, name, NULL, STREAM_OK);
    assert_int_equal(h.joined.name.size, 255);
    harness_close(&h);
}

static void who_leaves_says_so(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    join(&h, 1, "team", NULL, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_UNSUBSCRIBE, .id = 1});
    expect(&h, STREAM_UNSUBSCRIBE, STREAM_OK);
    assert_int_equal(h.left.reader, 2);
    assert_false(h.left.stays);
    session_activate(h.session, 1, 2, true); /* on its way meanwhile */
    expect_nothing(&h);
    harness_close(&h);
}

static void an_activation_does_not_reach_the_next_user_of_an_id(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    join(&h, 255, "team", NULL, STREAM_OK);
    uint32_t earlier = h.joined.reader;
    ask(&h, (struct stream_frame){.key = STREAM_UNSUBSCRIBE, .id = 255});
    expect(&h, STREAM_UNSUBSCRIBE, STREAM_OK);
    join(&h, 255, "another", NULL, STREAM_OK);
    session_activate(h.session, 1, earlier, true);
    expect_nothing(&h);
    session_activate(h.session, 1, h.joined.reader, true);
    assert_int_equal(hears(&h).id, 255);
    harness_close(&h);
}

static void a_consumer_that_missed_its_activation_reports_that_it_stopped(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    join(&h, 1, "team", NULL, STREAM_OK);
    session_activate(h.session, 1, 2, false);
    expect_nothing(&h);
    assert_int_equal(h.left.reader, 2);
    assert_true(h.left.stays);
    harness_close(&h);
}

static void an_activation_is_kept_while_the_client_stops(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    join(&h, 1, "team", NULL, STREAM_OK);
    turn(&h, 1, true, from_next);
    session_activate(h.session, 1, 2, false);
    struct stream_frame f = hears(&h);
    session_activate(h.session, 1, 2, true);
    say(&h, (struct stream_frame){.key = f.key, .answer = true, .correlation = f.correlation, .code = STREAM_OK});
    f = hears(&h);
    assert_int_equal(f.key, STREAM_CONSUMER_UPDATE);
    assert_true(f.active);
    harness_close(&h);
}

static void a_partition_has_a_place(void **state)
{
    (void)state;
    struct harness h = {0};
    struct buf names = {0}, keys = {0};
    harness_init(&h);
    open_connection(&h);
    for (size_t i = 0; i < 2; i++) {
        stream_item_put(&names, STREAM_TEXTS, &(struct stream_item){.text = slice_str(i ? "s" : "r")});
        stream_item_put(&keys, STREAM_TEXTS, &(struct stream_item){.text = slice_str(i ? "1" : "0")});
    }
    ask(&h, (struct stream_frame){.key = STREAM_CREATE_SUPER_STREAM,
                                  .stream = slice_str("super"),
                                  .list = {2, buf_slice(&names)},
                                  .more = {2, buf_slice(&keys)}});
    expect(&h, STREAM_CREATE_SUPER_STREAM, STREAM_OK);
    join(&h, 1, "team", "super", STREAM_OK);
    assert_int_equal(h.joined.place, 2);
    join(&h, 2, "team", "another", STREAM_OK);
    assert_int_equal(h.joined.place, 0);
    buf_close(&names);
    buf_close(&keys);
    harness_close(&h);
}

static void who_does_not_answer_is_sent_away(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    join(&h, 1, "team", NULL, STREAM_OK);
    session_activate(h.session, 1, 2, true);
    assert_int_equal(hears(&h).key, STREAM_CONSUMER_UPDATE);
    for (int i = 0; i < 59; i++) {
        h.now_ms += 1000;
        say(&h, (struct stream_frame){.key = STREAM_HEARTBEAT});
        session_tick(h.session, h.now_ms);
        while (hears(&h).key == STREAM_HEARTBEAT) continue;
    }
    assert_int_equal(session_state(h.session), SESSION_OPEN);
    h.now_ms += 1000;
    assert_true(session_deadline_ms(h.session) <= h.now_ms);
    session_tick(h.session, h.now_ms);
    expect_dropped(&h);
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_active_one_reads),
        cmocka_unit_test(credit_waits_for_the_turn),
        cmocka_unit_test(a_team_has_a_name),
        cmocka_unit_test(who_leaves_says_so),
        cmocka_unit_test(an_activation_does_not_reach_the_next_user_of_an_id),
        cmocka_unit_test(a_consumer_that_missed_its_activation_reports_that_it_stopped),
        cmocka_unit_test(an_activation_is_kept_while_the_client_stops),
        cmocka_unit_test(a_partition_has_a_place),
        cmocka_unit_test(who_does_not_answer_is_sent_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
