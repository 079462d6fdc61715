#include "tests/unit/node/protocols/stream/chunk_read.h"
#include "tests/unit/node/protocols/stream/talk.h"

static void a_connection_goes_through_its_steps(void **state)
{
    (void)state;
    struct harness h = {0};
    harness_init(&h);
    open_connection(&h);
    ask(&h, (struct stream_frame){.key = STREAM_EXCHANGE_COMMAND_VERSIONS});
    struct stream_frame versions = hears(&h);
    struct reader r = reader_of(versions.list.items);
    struct stream_item item;
    assert_true(stream_item_next(&r, STREAM_VERSIONS, &item) && stream_item_next(&r, STREAM_VERSIONS, &item));
    assert_true(item.key == STREAM_PUBLISH && item.number == 1 && item.code == 2);
    ask(&h, (struct stream_frame){.key = STREAM_CLOSE, .code = STREAM_OK, .text = slice_str("bye")});
    expect(&h, STREAM_CLOSE, STREAM_OK);
    assert_int_equal(session_state(h.session), SESSION_CLOSED);
    harness_close(&h);
}

static void who_may_not_come_in_is_told_and_sent_away(void **state)
{
    (void)state;
    struct harness h = {0};
    harness_init(&h);
    ask(&h, (struct stream_frame){.key = STREAM_SASL_AUTHENTICATE, .text = slice_str("NOPE")});
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_MECHANISM_NOT_SUPPORTED);
    assert_int_equal(session_state(h.session), SESSION_CLOSING);
    harness_close(&h);
    harness_init(&h);
    ask(&h, (struct stream_frame){
                .key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = BYTES("\0guest\0wrong")});
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_AUTHENTICATION_FAILURE);
    assert_int_equal(session_state(h.session), SESSION_CLOSING);
    harness_close(&h);
}

static void what_clients_are_refused_is_counted(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    unsigned before = h.refused[STREAM_DOES_NOT_EXIST];
    ask(&h, (struct stream_frame){.key = STREAM_DELETE, .stream = slice_str("nowhere")});
    expect(&h, STREAM_DELETE, STREAM_DOES_NOT_EXIST);
    assert_int_equal(h.refused[STREAM_DOES_NOT_EXIST], before + 1);
    say(&h,
        (struct stream_frame){.key = STREAM_PUBLISH, .id = 9, .count = 1, .bytes = BYTES("\0\0\0\0\0\0\0\1\0\0\0\1x")});
    assert_int_equal(hears(&h).key, STREAM_PUBLISH_ERROR);
    assert_int_equal(h.refused[STREAM_PUBLISHER_DOES_NOT_EXIST], 1);
    assert_int_equal(h.refused[STREAM_OK], 0);
    harness_close(&h);
}

static void what_comes_too_early_or_is_unknown_closes(void **state)
{
    (void)state;
    struct harness h = {0};
    harness_init(&h);
    ask(&h, (struct stream_frame){.key = STREAM_CREATE, .stream = slice_str("s")});
    expect_dropped(&h);
    harness_close(&h);
    open_with_stream(&h);
    ask(&h, (struct stream_frame){.key = STREAM_METADATA_UPDATE});
    struct stream_frame f = hears(&h);
    assert_true(f.key == STREAM_CLOSE && !f.answer && f.code == STREAM_UNKNOWN_FRAME);
    say(&h,
        (struct stream_frame){.key = STREAM_CLOSE, .answer = true, .correlation = f.correlation, .code = STREAM_OK});
    assert_int_equal(session_state(h.session), SESSION_CLOSED);
    harness_close(&h);
    harness_init(&h);
    buf_put(&h.input, "\0\0\x20\1", 4);
    harness_flush(&h);
    expect_dropped(&h);
    harness_close(&h);
    open_with_stream(&h);
    buf_put(&h.input, "\0\x10\0\1", 4);
    harness_flush(&h);
    assert_int_equal(hears(&h).code, STREAM_FRAME_TOO_LARGE);
    harness_close(&h);
}

static void publishes_are_confirmed_by_their_ids(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    declare(&h, 1, "", STREAM_PRECONDITION_FAILED);
    declare(&h, 2, "ref", STREAM_OK);
    declare(&h, 3, "ref", STREAM_PRECONDITION_FAILED);
    publish(&h, 1, 5, "abc");
    expect_confirm(&h, 1, 5, 3);
    publish(&h, 2, 70, "d");
    expect_confirm(&h, 2, 70, 1);
    publish(&h, 9, 1, "x");
    expect_error(&h, 9, 1, STREAM_PUBLISHER_DOES_NOT_EXIST);
    h.refusing = true;
    publish(&h, 1, 8, "e");
    expect_error(&h, 1, 8, STREAM_INTERNAL_ERROR);
    ask(&h, (struct stream_frame){
                .key = STREAM_QUERY_PUBLISHER_SEQUENCE, .text = slice_str("ref"), .stream = slice_str("s")});
    assert_int_equal(hears(&h).number, 70);
    expect_nothing(&h);
    harness_close(&h);
}

static void a_bad_batch_is_refused_with_what_follows_it(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    say(&h, (struct stream_frame){.key = STREAM_PUBLISH,
                                  .id = 1,
                                  .count = 3,
                                  .bytes = BYTES("\0\0\0\0\0\0\0\1\0\0\0\1a"
                                                 "\0\0\0\0\0\0\0\2\x80\0\0\0\0\0\0\0\0\0\0"
                                                 "\0\0\0\0\0\0\0\3\0\0\0\1b")});
    expect_error(&h, 1, 2, STREAM_PRECONDITION_FAILED);
    expect_confirm(&h, 1, 1, 1);
    say(&h,
        (struct stream_frame){.key = STREAM_PUBLISH, .id = 1, .count = 1, .bytes = BYTES("\0\0\0\0\0\0\0\1\0\0\0\2a")});
    assert_int_equal(hears(&h).key, STREAM_CLOSE);
    harness_close(&h);
}

static void too_many_unconfirmed_messages_stop_the_client(void **state)
{
    (void)state;
    struct harness h = {0};
    char letters[1001] = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    memset(letters, 'a', 1000);
    h.silent = true;
    for (uint64_t i = 0; i < 51; i++) publish(&h, 1, i * 1000, letters);
    assert_true(session_stalled(h.session));
    assert_true(h.input.size > 0);
    uint64_t tag = 1;
    for (; session_stalled(h.session); tag++) session_confirm(h.session, 1, tag, true);
    assert_int_equal(tag, 14);
    harness_flush(&h);
    assert_int_equal(h.input.size, 0);
    harness_close(&h);
}

static void an_alarm_holds_publishes_and_nothing_else(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    session_block(h.session, "disk");
    say(&h, (struct stream_frame){.key = STREAM_HEARTBEAT});
    assert_int_equal(h.input.size, 0);
    publish(&h, 1, 1, "a");
    assert_true(session_stalled(h.session));
    session_block(h.session, NULL);
    assert_false(session_stalled(h.session));
    harness_flush(&h);
    expect_confirm(&h, 1, 1, 1);
    harness_close(&h);
}

static void readers_get_chunks_for_their_credit(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "ab");
    publish(&h, 1, 3, "cd");
    expect_confirm(&h, 1, 1, 2);
    expect_confirm(&h, 1, 3, 2);
    subscribe(&h, 7, (struct stream_offset){STREAM_OFFSET_FIRST, 0}, 2, STREAM_OK);
    expect_chunk(&h, 7, 0, "ab");
    expect_chunk(&h, 7, 2, "cd");
    subscribe(&h, 7, (struct stream_offset){STREAM_OFFSET_FIRST, 0}, 1, STREAM_SUBSCRIPTION_EXISTS);
    publish(&h, 1, 5, "e");
    expect_confirm(&h, 1, 5, 1);
    expect_nothing(&h);
    say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 7, .credit = 2});
    expect_chunk(&h, 7, 4, "e");
    publish(&h, 1, 6, "f");
    expect_chunk(&h, 7, 5, "f");
    expect_confirm(&h, 1, 6, 1);
    say(&h, (struct stream_frame){.key = STREAM_CREDIT, .id = 8, .credit = 2});
    struct stream_frame f = hears(&h);
    assert_true(f.key == STREAM_CREDIT && f.answer && f.code == STREAM_SUBSCRIPTION_DOES_NOT_EXIST && f.id == 8);
    ask(&h, (struct stream_frame){.key = STREAM_UNSUBSCRIBE, .id = 7});
    expect(&h, STREAM_UNSUBSCRIBE, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_UNSUBSCRIBE, .id = 7});
    expect(&h, STREAM_UNSUBSCRIBE, STREAM_SUBSCRIPTION_DOES_NOT_EXIST);
    harness_close(&h);
}

/* Clients get ready for messages when they have the answer. */
static void nothing_comes_before_the_answer_is_written(void **state)
{
    (void)state;
    struct harness h = {0};
    struct buf b = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "a");
    expect_confirm(&h, 1, 1, 1);
    stream_frame_put(&b, &(struct stream_frame){.key = STREAM_SUBSCRIBE,
                                                .correlation = ++h.correlation,
                                                .id = 1,
                                                .stream = slice_str("s"),
                                                .offset = {STREAM_OFFSET_FIRST, 0},
                                                .credit = 1});
    assert_int_equal(session_input(h.session, b.data, b.size, h.now_ms), b.size);
    session_turn_end(h.session, h.now_ms);
    expect(&h, STREAM_SUBSCRIBE, STREAM_OK);
    expect_nothing(&h);
    session_written(h.session, h.now_ms);
    expect_chunk(&h, 1, 0, "a");
    buf_close(&b);
    harness_close(&h);
}

static void a_reader_begins_at_its_very_message(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "abcd");
    h.now_ms = 2000;
    publish(&h, 1, 5, "ef");
    hears(&h), hears(&h);
    subscribe(&h, 1, (struct stream_offset){STREAM_OFFSET_AT, 2}, 5, STREAM_OK);
    expect_chunk(&h, 1, 2, "cd");
    expect_chunk(&h, 1, 4, "ef");
    subscribe(&h, 2, (struct stream_offset){STREAM_OFFSET_TIME, 1500}, 5, STREAM_OK);
    expect_chunk(&h, 2, 4, "ef");
    subscribe(&h, 3, (struct stream_offset){STREAM_OFFSET_NEXT, 0}, 5, STREAM_OK);
    expect_nothing(&h);
    harness_close(&h);
}

static void batches_are_chunks_of_their_own(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    publish(&h, 1, 1, "a");
    say(&h,
        (struct stream_frame){
            .key = STREAM_PUBLISH, .id = 1, .count = 1, .bytes = BYTES("\0\0\0\0\0\0\0\2\x90\0\3\0\0\1\0\0\0\0\1z")});
    publish(&h, 1, 3, "b");
    hears(&h), hears(&h), hears(&h);
    subscribe(&h, 1, (struct stream_offset){STREAM_OFFSET_FIRST, 0}, 9, STREAM_OK);
    expect_chunk(&h, 1, 0, "a");
    struct stream_frame f = hears(&h);
    struct stream_chunk chunk;
    struct slice entries;
    assert_true(stream_chunk_read(f.bytes, &chunk, &entries));
    assert_true(chunk.offset == 1 && chunk.messages == 3 && chunk.entries == 1 && chunk.has_batch);
    expect_chunk(&h, 1, 4, "b");
    harness_close(&h);
}

static void filters_leave_out_what_has_other_values(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    const struct slice published[] = {BYTES("\0\0\0\0\0\0\0\1\0\2eu\0\0\0\1a"),
                                      BYTES("\0\0\0\0\0\0\0\2\0\2us\0\0\0\1b"),
                                      BYTES("\0\0\0\0\0\0\0\3\xff\xff\0\0\0\1c")};
    for (size_t i = 0; i < 3; i++) {
        say(&h, (struct stream_frame){.key = STREAM_PUBLISH, .version = 2, .id = 1, .count = 1, .bytes = published[i]});
        expect_confirm(&h, 1, i + 1, 1);
    }
    struct stream_frame f = {.key = STREAM_SUBSCRIBE,
                             .stream = slice_str("s"),
                             .offset = {STREAM_OFFSET_FIRST, 0},
                             .credit = 9,
                             .properties = {1, BYTES("\0\x08"
                                                     "filter.0\0\2eu")}};
    ask(&h, f);
    expect(&h, STREAM_SUBSCRIBE, STREAM_OK);
    expect_chunk(&h, 0, 0, "a");
    expect_nothing(&h);
    f.id = 1;
    f.properties = (struct stream_list){2, BYTES("\0\x08"
                                                 "filter.0\0\2eu\0\x10match-unfiltered\0\4true")};
    ask(&h, f);
    expect(&h, STREAM_SUBSCRIBE, STREAM_OK);
    expect_chunk(&h, 1, 0, "a");
    expect_chunk(&h, 1, 2, "c");
    harness_close(&h);
}

static void offsets_are_stored_and_found(void **state)
{
    (void)state;
    struct harness h = {0};
    struct stream_frame query = {.key = STREAM_QUERY_OFFSET, .text = slice_str("me"), .stream = slice_str("s")};
    open_with_stream(&h);
    ask(&h, query);
    expect(&h, STREAM_QUERY_OFFSET, STREAM_NO_OFFSET);
    for (uint64_t i = 1; i <= 3; i++)
        say(&h, (struct stream_frame){
                    .key = STREAM_STORE_OFFSET, .text = slice_str("me"), .stream = slice_str("s"), .number = i});
    ask(&h, query);
    assert_int_equal(hears(&h).number, 3);
    query.stream = slice_str("none");
    ask(&h, query);
    expect(&h, STREAM_QUERY_OFFSET, STREAM_DOES_NOT_EXIST);
    stream_frame_put(&h.input,
                     &(struct stream_frame){
                         .key = STREAM_STORE_OFFSET, .text = slice_str("me"), .stream = slice_str("s"), .number = 4});
    ask(&h, (struct stream_frame){.key = STREAM_CLOSE, .code = STREAM_OK}); /* in the same turn */
    assert_int_equal(h.logs[0].stored, 4);
    harness_close(&h);
}

static void streams_are_made_once_and_described(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    create(&h, "s", STREAM_EXISTS);
    create(&h, "", STREAM_PRECONDITION_FAILED);
    ask(&h, (struct stream_frame){.key = STREAM_CREATE,
                                  .stream = slice_str("s"),
                                  .properties = {1, BYTES("\0\7max-age\0\2"
                                                          "1h")}});
    expect(&h, STREAM_CREATE, STREAM_PRECONDITION_FAILED);
    ask(&h, (struct stream_frame){
                .key = STREAM_CREATE, .stream = slice_str("t"), .properties = {1, BYTES("\0\7max-age\0\2xx")}});
    expect(&h, STREAM_CREATE, STREAM_PRECONDITION_FAILED);
    ask(&h, (struct stream_frame){.key = STREAM_METADATA, .list = {2, BYTES("\0\1s\0\4none")}});
    struct stream_frame f = hears(&h);
    struct stream_item item;
    struct reader r = reader_of(f.list.items);
    assert_true(stream_item_next(&r, STREAM_BROKERS, &item) && slice_is(item.text, "10.0.0.1") && item.number == 5552);
    r = reader_of(f.more.items);
    assert_true(stream_item_next(&r, STREAM_STREAMS, &item) && item.code == STREAM_OK && item.key == 0);
    assert_true(stream_item_next(&r, STREAM_STREAMS, &item) && item.code == STREAM_DOES_NOT_EXIST);
    declare(&h, 1, "", STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_STATS, .stream = slice_str("s")});
    f = hears(&h);
    r = reader_of(f.list.items);
    assert_true(stream_item_next(&r, STREAM_FIGURES, &item) && item.number == UINT64_MAX);
    publish(&h, 1, 1, "ab");
    publish(&h, 1, 3, "cd");
    hears(&h), hears(&h);
    ask(&h, (struct stream_frame){.key = STREAM_STATS, .stream = slice_str("s")});
    f = hears(&h);
    r = reader_of(f.list.items);
    assert_true(stream_item_next(&r, STREAM_FIGURES, &item) && slice_is(item.text, "first_chunk_id") && !item.number);
    assert_true(stream_item_next(&r, STREAM_FIGURES, &item) && item.number == 2);
    harness_close(&h);
}

static void who_used_a_deleted_stream_hears_of_it_once(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    subscribe(&h, 1, (struct stream_offset){STREAM_OFFSET_NEXT, 0}, 1, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_DELETE, .stream = slice_str("s")});
    expect(&h, STREAM_DELETE, STREAM_OK);
    struct stream_frame f = hears(&h);
    assert_true(f.key == STREAM_METADATA_UPDATE && f.code == STREAM_NOT_AVAILABLE && slice_is(f.stream, "s"));
    expect_nothing(&h);
    ask(&h, (struct stream_frame){.key = STREAM_DELETE_PUBLISHER, .id = 1});
    expect(&h, STREAM_DELETE_PUBLISHER, STREAM_PUBLISHER_DOES_NOT_EXIST);
    ask(&h, (struct stream_frame){.key = STREAM_DELETE, .stream = slice_str("s")});
    expect(&h, STREAM_DELETE, STREAM_DOES_NOT_EXIST);
    harness_close(&h);
}

static void names_of(struct harness *h, const char *first, const char *second)
{
    struct stream_frame f = hears(h);
    struct reader r = reader_of(f.list.items);
    struct stream_item item;
    assert_int_equal(f.code, STREAM_OK);
    assert_int_equal(f.list.count, !!first + !!second);
    if (first) assert_true(stream_item_next(&r, STREAM_TEXTS, &item) && slice_is(item.text, first));
    if (second) assert_true(stream_item_next(&r, STREAM_TEXTS, &item) && slice_is(item.text, second));
}

static void super_streams_have_partitions_in_order(void **state)
{
    (void)state;
    struct harness h = {0};
    struct stream_frame create_super = {.key = STREAM_CREATE_SUPER_STREAM,
                                        .stream = slice_str("all"),
                                        .list = {2, BYTES("\0\5all-z\0\5all-a")},
                                        .more = {2, BYTES("\0\1z\0\1a")}};
    harness_init(&h);
    open_connection(&h);
    ask(&h, create_super);
    expect(&h, STREAM_CREATE_SUPER_STREAM, STREAM_OK);
    ask(&h, create_super);
    expect(&h, STREAM_CREATE_SUPER_STREAM, STREAM_EXISTS);
    ask(&h, (struct stream_frame){.key = STREAM_PARTITIONS, .stream = slice_str("all")});
    names_of(&h, "all-z", "all-a");
    ask(&h, (struct stream_frame){.key = STREAM_ROUTE, .text = slice_str("a"), .stream = slice_str("all")});
    names_of(&h, "all-a", NULL);
    ask(&h, (struct stream_frame){.key = STREAM_ROUTE, .text = slice_str("b"), .stream = slice_str("all")});
    names_of(&h, NULL, NULL);
    ask(&h, (struct stream_frame){.key = STREAM_DELETE_SUPER_STREAM, .stream = slice_str("all")});
    expect(&h, STREAM_DELETE_SUPER_STREAM, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_PARTITIONS, .stream = slice_str("all")});
    expect(&h, STREAM_PARTITIONS, STREAM_DOES_NOT_EXIST);
    assert_int_equal(topology_queue_count(h.topology), 0);
    harness_close(&h);
}

static void a_topology_that_may_be_behind_is_asked_before_a_no(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    h.stale = true;
    ask(&h, (struct stream_frame){.key = STREAM_DELETE, .stream = slice_str("none")});
    assert_true(session_stalled(h.session));
    assert_int_equal(h.refreshes, 1);
    expect_nothing(&h);
    session_reply(h.session, 0, &(struct backend_reply){0});
    assert_false(session_stalled(h.session));
    harness_flush(&h);
    expect(&h, STREAM_DELETE, STREAM_DOES_NOT_EXIST);
    harness_close(&h);
}

static void frames_larger_than_a_socket_keeps_come_in_pieces(void **state)
{
    (void)state;
    struct harness h = {0};
    struct buf message = {0}, frame = {0};
    enum { SIZE = 900000, PIECE = 50000 };
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    buf_put_be64(&message, 1);
    buf_put_be32(&message, SIZE);
    memset(buf_reserve(&message, SIZE), 'x', SIZE);
    message.size += SIZE;
    stream_frame_put(&frame,
                     &(struct stream_frame){.key = STREAM_PUBLISH, .id = 1, .count = 1, .bytes = buf_slice(&message)});
    session_block(h.session, "memory"); /* Only its beginning is read. */
    for (size_t at = 0; at < frame.size; at += PIECE) {
        buf_put(&h.input, frame.data + at, frame.size - at < PIECE ? frame.size - at : PIECE);
        harness_flush(&h);
        assert_true(!h.input.size || at >= 256 << 10);
    }
    assert_in_range(frame.size - h.input.size, 256 << 10, (256 << 10) + PIECE);
    session_block(h.session, NULL);
    harness_flush(&h);
    expect_confirm(&h, 1, 1, 1);
    assert_int_equal(h.input.size, 0);
    buf_close(&message);
    buf_close(&frame);
    harness_close(&h);
}

static void silence_ends_a_connection(void **state)
{
    (void)state;
    struct harness h = {0};
    harness_init(&h);
    open_connection(&h);
    struct buf *out = session_output(h.session);
    out->size = h.read = 0;
    session_written(h.session, h.now_ms);
    h.now_ms += 5000;
    session_tick(h.session, h.now_ms);
    assert_int_equal(hears(&h).key, STREAM_HEARTBEAT);
    h.now_ms += 15000;
    session_tick(h.session, h.now_ms);
    assert_int_equal(session_state(h.session), SESSION_CLOSED);
    harness_close(&h);
}

/* The server has answered the question that waits, and is not asked again. */
static void outside_answers(struct harness *h, char path, enum auth_word word)
{
    expect_nothing(h);
    assert_true(session_stalled(h->session));
    assert_int_equal(h->asked, path);
    h->outside = word;
    session_reply(h->session, 0, &(struct backend_reply){0});
    harness_flush(h);
    h->outside = AUTH_UNKNOWN;
}

static void an_http_server_may_know_the_users(void **state)
{
    (void)state;
    static const struct auth_chain_entry outside = {AUTH_BACKEND_HTTP, AUTH_BACKEND_HTTP};
    struct harness h = {0};
    harness_init(&h);
    h.settings.auth_chain = &outside;
    h.settings.auth_chain_count = 1;
    h.outside = AUTH_UNKNOWN;
    ask(&h, (struct stream_frame){
                .key = STREAM_SASL_AUTHENTICATE, .text = slice_str("PLAIN"), .bytes = BYTES("\0somebody\0secret")});
    outside_answers(&h, AUTH_PATH_USER, AUTH_YES);
    expect(&h, STREAM_SASL_AUTHENTICATE, STREAM_OK);
    assert_int_equal(hears(&h).key, STREAM_TUNE);
    say(&h, (struct stream_frame){.key = STREAM_TUNE, .answer = true});
    ask(&h, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
    outside_answers(&h, AUTH_PATH_VHOST, AUTH_YES);
    expect(&h, STREAM_OPEN, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_CREATE, .stream = slice_str("s")});
    outside_answers(&h, AUTH_PATH_RESOURCE, AUTH_YES);
    expect(&h, STREAM_CREATE, STREAM_OK);
    ask(&h, (struct stream_frame){.key = STREAM_DELETE, .stream = slice_str("s")});
    outside_answers(&h, AUTH_PATH_RESOURCE, AUTH_NO);
    expect(&h, STREAM_DELETE, STREAM_ACCESS_REFUSED);
    session_registry_changed(h.session, h.now_ms); /* which does not know this user */
    assert_int_equal(session_state(h.session), SESSION_OPEN);
    harness_close(&h);
}

/* Clients reconnect only after a lost socket. */
static void the_broker_ends_a_connection_without_a_close_frame(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    h.silent = true;
    publish(&h, 1, 1, "a");
    session_confirm(h.session, 1, 1, true);
    session_close(h.session, 320, "the node stops", h.now_ms);
    expect_confirm(&h, 1, 1, 1);
    expect_dropped(&h);
    harness_close(&h);
}

static void the_client_chooses_the_heartbeat_interval(void **state)
{
    (void)state;
    for (uint32_t seconds = 0; seconds <= 300; seconds += 300) {
        struct harness h = {0};
        harness_init(&h);
        log_in(&h);
        say(&h, (struct stream_frame){.key = STREAM_TUNE, .heartbeat_s = seconds});
        ask(&h, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
        session_tick(h.session, h.now_ms + 301000);
        assert_int_equal(session_state(h.session), SESSION_OPEN);
        harness_close(&h);
    }
}

static void create_with_age(struct harness *h, const char *age, uint16_t code)
{
    struct buf pairs = {0};
    stream_item_put(&pairs, STREAM_PAIRS, &(struct stream_item){.text = slice_str("max-age"), .value = slice_str(age)});
    ask(h, (struct stream_frame){.key = STREAM_CREATE, .stream = slice_str("t"), .properties = {1, buf_slice(&pairs)}});
    expect(h, STREAM_CREATE, code);
    buf_close(&pairs);
}

static void an_age_in_another_unit_is_the_same_age(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    create_with_age(&h, "7D", STREAM_OK);
    create_with_age(&h, "604800s", STREAM_EXISTS);
    create_with_age(&h, "168h", STREAM_EXISTS);
    create_with_age(&h, "604801s", STREAM_PRECONDITION_FAILED);
    create(&h, "t", STREAM_PRECONDITION_FAILED);
    harness_close(&h);
}

static void apply(struct harness *h, struct topology_command command)
{
    struct topology_result result;
    command.vhost = slice_str("/");
    topology_apply(h->topology, ++h->topology_index, &command, &result);
    assert_int_equal(result.reply_code, 0);
}

static void a_publisher_learns_of_a_deletion_at_once(void **state)
{
    (void)state;
    struct harness h = {0};
    open_with_stream(&h);
    declare(&h, 1, "", STREAM_OK);
    assert_true(session_watches_deletions(h.session));
    session_queues_deleted(h.session);
    expect_nothing(&h);
    apply(&h, (struct topology_command){.type = TOPOLOGY_QUEUE_DELETE, .name = slice_str("s")});
    session_queues_deleted(h.session);
    assert_int_equal(hears(&h).key, STREAM_METADATA_UPDATE);
    harness_close(&h);
}

static void partitions_are_distinct_streams(void **state)
{
    (void)state;
    struct harness h = {0};
    struct stream_frame f = {
        .key = STREAM_CREATE_SUPER_STREAM, .stream = slice_str("all"), .more = {2, BYTES("\0\1x\0\1y")}};
    const struct slice refused[] = {BYTES("\0\1p\0\1p"), BYTES("\0\1p\0\5amq.q"), BYTES("\0\1p\0\0")};
    harness_init(&h);
    open_connection(&h);
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        f.list = (struct stream_list){2, refused[i]};
        ask(&h, f);
        expect(&h, STREAM_CREATE_SUPER_STREAM, STREAM_PRECONDITION_FAILED);
    }
    assert_int_equal(topology_queue_count(h.topology), 0);
    f.list.items = BYTES("\0\1p\0\1q");
    ask(&h, f);
    expect(&h, STREAM_CREATE_SUPER_STREAM, STREAM_OK);
    apply(&h, (struct topology_command){.type = TOPOLOGY_QUEUE_DECLARE, .name = slice_str("audit"), .durable = true});
    apply(&h, (struct topology_command){.type = TOPOLOGY_BIND,
                                        .source = slice_str("all"),
                                        .name = slice_str("audit"),
                                        .routing_key = slice_str("x")});
    ask(&h, (struct stream_frame){.key = STREAM_PARTITIONS, .stream = slice_str("all")});
    names_of(&h, "p", "q");
    ask(&h, (struct stream_frame){.key = STREAM_DELETE_SUPER_STREAM, .stream = slice_str("all")});
    expect(&h, STREAM_DELETE_SUPER_STREAM, STREAM_OK);
    assert_non_null(topology_queue(h.topology, slice_str("/"), slice_str("audit")));
    harness_close(&h);
}

static void a_timeout_is_not_reported_as_an_outcome(void **state)
{
    (void)state;
    static const struct {
        uint16_t key, code;
        const char *stream;
    } cases[] = {{STREAM_CREATE, STREAM_INTERNAL_ERROR, "new"},
                 {STREAM_QUERY_OFFSET, STREAM_NOT_AVAILABLE, "s"},
                 {STREAM_QUERY_PUBLISHER_SEQUENCE, STREAM_NOT_AVAILABLE, "s"},
                 {STREAM_STATS, STREAM_NOT_AVAILABLE, "s"},
                 {STREAM_DELETE, STREAM_INTERNAL_ERROR, "s"}};
    struct harness h;
    open_with_stream(&h);
    h.slow = true;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ask(&h,
            (struct stream_frame){.key = cases[i].key, .stream = slice_str(cases[i].stream), .text = slice_str("r")});
        harness_reply(&h, &(struct backend_reply){.reply_code = 541, .code = REPLY_INVALID});
        expect(&h, cases[i].key, cases[i].code);
    }
    harness_close(&h);
}

static void metadata_of_many_streams_takes_several_steps(void **state)
{
    (void)state;
    enum { NAMES = 10000 };
    struct harness h = {0};
    struct buf names = {0};
    struct stream_item item;
    open_with_stream(&h);
    for (int i = 0; i < NAMES; i++)
        stream_item_put(&names, STREAM_TEXTS, &(struct stream_item){.text = slice_str(i % 3 ? "none" : "s")});
    ask(&h, (struct stream_frame){.key = STREAM_METADATA, .list = {NAMES, buf_slice(&names)}});
    struct reader r = reader_of(hears(&h).more.items);
    for (int i = 0; i < NAMES; i++) {
        assert_true(stream_item_next(&r, STREAM_STREAMS, &item));
        assert_int_equal(item.code, i % 3 ? STREAM_DOES_NOT_EXIST : STREAM_OK);
    }
    assert_int_equal(reader_left(&r), 0);
    buf_close(&names);
    harness_close(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(metadata_of_many_streams_takes_several_steps),
        cmocka_unit_test(a_timeout_is_not_reported_as_an_outcome),
        cmocka_unit_test(a_connection_goes_through_its_steps),
        cmocka_unit_test(who_may_not_come_in_is_told_and_sent_away),
        cmocka_unit_test(what_clients_are_refused_is_counted),
        cmocka_unit_test(what_comes_too_early_or_is_unknown_closes),
        cmocka_unit_test(publishes_are_confirmed_by_their_ids),
        cmocka_unit_test(a_bad_batch_is_refused_with_what_follows_it),
        cmocka_unit_test(too_many_unconfirmed_messages_stop_the_client),
        cmocka_unit_test(an_alarm_holds_publishes_and_nothing_else),
        cmocka_unit_test(readers_get_chunks_for_their_credit),
        cmocka_unit_test(nothing_comes_before_the_answer_is_written),
        cmocka_unit_test(a_reader_begins_at_its_very_message),
        cmocka_unit_test(batches_are_chunks_of_their_own),
        cmocka_unit_test(filters_leave_out_what_has_other_values),
        cmocka_unit_test(offsets_are_stored_and_found),
        cmocka_unit_test(streams_are_made_once_and_described),
        cmocka_unit_test(who_used_a_deleted_stream_hears_of_it_once),
        cmocka_unit_test(super_streams_have_partitions_in_order),
        cmocka_unit_test(a_topology_that_may_be_behind_is_asked_before_a_no),
        cmocka_unit_test(frames_larger_than_a_socket_keeps_come_in_pieces),
        cmocka_unit_test(silence_ends_a_connection),
        cmocka_unit_test(an_http_server_may_know_the_users),
        cmocka_unit_test(the_broker_ends_a_connection_without_a_close_frame),
        cmocka_unit_test(the_client_chooses_the_heartbeat_interval),
        cmocka_unit_test(an_age_in_another_unit_is_the_same_age),
        cmocka_unit_test(a_publisher_learns_of_a_deletion_at_once),
        cmocka_unit_test(partitions_are_distinct_streams),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
