/* What an AMQP 1.0 connection does when the broker is slow, when time passes, and at its limits. */
#include <setjmp.h>

#include "router/vhost_quota.h"
#include "tests/unit/node/protocols/amqp10/session/fixture.h"

#include <cmocka.h>

#define SAY(f, ...) amqp10_frame_put(&(f)->h.input, 0, &(struct amqp10_performative){__VA_ARGS__})
#define BYTES(text) slice_of(text, sizeof(text) - 1)
#define MESSAGE BYTES("\0\x53\x75\xa0\1m")
#define COMMIT BYTES("\0\x53\x77\0\x53\x32\xc0\x0b\1\xa0\x08\0\0\0\0\0\0\0\1")
#define IN_TRANSACTION "\0\x53\x34\xc0\x0f\2\xa0\x08\0\0\0\0\0\0\0\1\0\x53\x24\x45"

static void describe(struct buf *text, const struct amqp10_performative *p)
{
    static const char *const names[] = {"open",        "begin",  "attach", "flow", "transfer",
                                        "disposition", "detach", "end",    "close"};
    struct amqp10_state state;
    struct amqp10_error error;
    buf_printf(text, "%s%s", text->size ? ", " : "", p->code ? names[p->code - AMQP10_OPEN] : "empty");
    if (p->code == AMQP10_FLOW && p->flow.handle.present) buf_printf(text, " credit=%u", p->flow.link_credit.value);
    else if (p->code == AMQP10_FLOW) buf_printf(text, " window=%u", p->flow.incoming_window);
    if (p->code == AMQP10_DISPOSITION && amqp10_state_read(p->disposition.state, &state))
        buf_printf(text, " %u %#x", p->disposition.first, state.code);
    if (p->code >= AMQP10_DETACH &&
        amqp10_error_read(p->code == AMQP10_DETACH ? p->detach.error : p->end.error, &error))
        buf_printf(text, " %.*s", TEXT(error.condition));
}

/* Checks the frames that the client has got after `elapsed_ms`. */
static void expect_frames(struct fixture *f, uint64_t elapsed_ms, const char *expected)
{
    struct amqp10_frame frame;
    struct buf text = {0};
    fixture_turn(f, elapsed_ms);
    for (; f->output.size; buf_consume(&f->output, frame.size)) {
        assert_int_equal(amqp10_frame_read(buf_slice(&f->output), 1024, &frame), AMQP10_FRAME_OK);
        describe(&text, &frame.performative);
    }
    buf_put_u8(&text, 0);
    assert_string_equal(text.data, expected);
    buf_close(&text);
}

static bool broker_got(struct fixture *f, const char *text)
{
    return memmem(f->h.log.data, f->h.log.size, text, strlen(text)) != NULL;
}

static void attach_to(struct fixture *f, uint32_t handle, uint8_t code, uint8_t settle_mode, const char *address)
{
    struct buf node = {0};
    struct amqp10_attach a = {slice_str("link"), handle, code == AMQP10_SOURCE, settle_mode};
    amqp10_terminus_put(&node, &(struct amqp10_terminus){code, slice_str(address)});
    *(a.is_receiver ? &a.source : &a.target) = buf_slice(&node);
    SAY(f, AMQP10_ATTACH, .attach = a);
    buf_close(&node);
    expect_frames(f, 0, a.is_receiver ? "attach" : "attach, flow credit=4");
}

static void attach(struct fixture *f, uint32_t handle, uint8_t code, uint8_t settle_mode)
{
    attach_to(f, handle, code, settle_mode, "/queues/q");
}

static void transfer(struct fixture *f, struct amqp10_transfer t, struct slice payload)
{
    amqp10_frame_put_transfer(&f->h.input, 0, &t, payload, 1024);
}

static void grant(struct fixture *f, uint32_t window, uint32_t credit)
{
    SAY(f, AMQP10_FLOW,
        .flow = {.incoming_window = window, .handle = amqp10_some(0), .link_credit = amqp10_some(credit)});
    fixture_turn(f, 0);
}

static int set_up(void **state)
{
    struct fixture *f = *state = mem_alloc(sizeof *f);
    fixture_init(f, NULL, LEVEL_NOW);
    fixture_open(f);
    SAY(f, AMQP10_BEGIN, .begin = {.incoming_window = 100, .handle_max = 100});
    expect_frames(f, 0, "open, begin");
    return 0;
}

static int tear_down(void **state)
{
    fixture_close(*state);
    mem_free(*state);
    return 0;
}

static void the_header_decides_the_protocol(void **state)
{
    (void)state;
    assert_int_equal(amqp10_connection_detect(BYTES("AMQP\0")), AMQP10_UNDECIDED);
    assert_int_equal(amqp10_connection_detect(BYTES("AMQP\0\0")), AMQP10_NOT_DETECTED);
    assert_int_equal(amqp10_connection_detect(BYTES("G")), AMQP10_NOT_DETECTED);
    assert_int_equal(amqp10_connection_detect(BYTES("AMQP\3\1\0\0more")), AMQP10_DETECTED);
}

static void outcomes_wait_for_the_queue_and_detach_for_the_outcomes(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_MIXED);
    for (uint32_t id = 0; id < 2; id++) transfer(f, (struct amqp10_transfer){0, amqp10_some(id)}, MESSAGE);
    SAY(f, AMQP10_DETACH);
    expect_frames(f, 0, "flow credit=4");
    session_confirm(f->h.session, 1, 2, false);
    expect_frames(f, 0, "disposition 1 0x25");
    session_confirm(f->h.session, 1, 1, true);
    expect_frames(f, 0, "disposition 0 0x24, detach ");
}

static void a_publish_that_times_out_gets_no_outcome(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_MIXED);
    transfer(f, (struct amqp10_transfer){0, amqp10_some(0)}, MESSAGE);
    expect_frames(f, 0, "");
    expect_frames(f, 5000, "empty, close amqp:internal-error");
}

static void a_publisher_without_credit_is_detached(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_MIXED);
    for (uint32_t id = 0; id < 7; id++) transfer(f, (struct amqp10_transfer){0, amqp10_some(id)}, MESSAGE);
    expect_frames(f, 0, "flow credit=4");
    for (uint64_t tag = 1; tag <= 6; tag++) session_confirm(f->h.session, 1, tag, true);
    expect_frames(f, 0, "disposition 0 0x24, detach amqp:link:transfer-limit-exceeded");
}

static void an_aborted_message_is_dropped(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_MIXED);
    transfer(f, (struct amqp10_transfer){0, amqp10_some(0), .more = true}, MESSAGE);
    transfer(f, (struct amqp10_transfer){.aborted = true}, BYTES(""));
    expect_frames(f, 0, "");
    assert_false(broker_got(f, "publish"));
    transfer(f, (struct amqp10_transfer){0, amqp10_some(1)}, BYTES("nonsense"));
    expect_frames(f, 0, "end amqp:decode-error");
}

static void an_alarm_closes_the_window_of_publishers_only(void **state)
{
    struct fixture *f = *state;
    session_block(f->h.session, "memory");
    expect_frames(f, 0, "");
    session_block(f->h.session, NULL);
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_MIXED);
    session_block(f->h.session, "memory");
    expect_frames(f, 0, "flow window=0");
    session_block(f->h.session, NULL);
    expect_frames(f, 0, "flow window=16");
}

static void nothing_passes_a_closed_window_far_above_the_quota(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_TARGET, AMQP10_SEND_SETTLED);
    session_block(f->h.session, VHOST_QUOTA_FAR_ABOVE);
    transfer(f, (struct amqp10_transfer){0, amqp10_some(0), .settled = true}, MESSAGE);
    expect_frames(f, 0, "flow window=0");
    assert_false(broker_got(f, "publish"));
    session_block(f->h.session, VHOST_QUOTA_REACHED);
    session_resume(f->h.session, f->h.now_ms);
    assert_true(broker_got(f, "publish"));
}

static void deliveries_respect_window_and_credit(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_SOURCE, AMQP10_SEND_SETTLED);
    grant(f, 1, 2);
    assert_true(broker_got(f, "credit limit=2"));
    for (int i = 0; i < 3; i++) harness_deliver(&f->h, 1, 1, 1, "body");
    expect_frames(f, 0, "transfer");
    assert_true(broker_got(f, "1..1 ack") && broker_got(f, "3..3 unseen") && !broker_got(f, "2..2 ack"));
    assert_true(session_is_holding(f->h.session, 1));
    grant(f, 2, 2);
    expect_frames(f, 0, "transfer");
    assert_true(broker_got(f, "2..2 ack") && !session_is_holding(f->h.session, 1));
}

/* The group 0 stands for a stream. */
static void a_reader_that_never_settles_costs_bounded_memory(void **state)
{
    struct fixture *f = *state;
    struct session_channel_info info;
    attach(f, 0, AMQP10_SOURCE, AMQP10_SEND_UNSETTLED);
    grant(f, 100000, 100000);
    for (int i = 0; i < 70000; i++) {
        harness_deliver(&f->h, 1, i == 69999, 1, "");
        buf_clear(session_output(f->h.session));
    }
    assert_true(session_next_channel(f->h.session, &(uint64_t){0}, &info));
    assert_int_equal(info.unacked, 65536 + 1);
}

static void a_client_that_does_not_read_is_not_read_either(void **state)
{
    struct fixture *f = *state;
    f->deaf = true;
    for (int i = 0; i < 250000; i++) SAY(f, AMQP10_FLOW, .flow.echo = true);
    fixture_turn(f, 0);
    assert_true(session_stalled(f->h.session));
    assert_in_range(session_output(f->h.session)->size, 5 << 20, (5 << 20) + 2048);
}

/* Handle 1 publishes to `target`, and handle 2 is the controller. */
static void receive_and_declare(struct fixture *f, const char *target)
{
    attach(f, 0, AMQP10_SOURCE, AMQP10_SEND_UNSETTLED);
    attach_to(f, 1, AMQP10_TARGET, AMQP10_SEND_MIXED, target);
    attach(f, 2, AMQP10_COORDINATOR, AMQP10_SEND_MIXED);
    grant(f, 100, 1);
    harness_deliver(&f->h, 1, 1, 1, "body");
    transfer(f, (struct amqp10_transfer){2, amqp10_some(0)}, BYTES("\0\x53\x77\0\x53\x31\x45"));
}

static void accept_in_a_transaction(struct fixture *f, const char *target)
{
    receive_and_declare(f, target);
    SAY(f, AMQP10_DISPOSITION, .disposition = {true, 0, .settled = true, .state = BYTES(IN_TRANSACTION)});
    expect_frames(f, 0, "transfer, disposition 0 0x33");
}

static void commit_an_ack_and_a_publish(struct fixture *f)
{
    accept_in_a_transaction(f, "/queues/q");
    transfer(f, (struct amqp10_transfer){1, amqp10_some(1), .state = BYTES(IN_TRANSACTION)}, MESSAGE);
    expect_frames(f, 0, "disposition 1 0x34");
    assert_false(broker_got(f, "publish"));
    transfer(f, (struct amqp10_transfer){2, amqp10_some(2)}, COMMIT);
    expect_frames(f, 0, "");
    assert_true(broker_got(f, "publish") && broker_got(f, "1..1 ack"));
}

static void a_commit_is_accepted_when_it_is_stored(void **state)
{
    struct fixture *f = *state;
    commit_an_ack_and_a_publish(f);
    session_confirm(f->h.session, 1, 1, true);
    expect_frames(f, 0, "disposition 2 0x24, flow credit=4");
    assert_true(broker_got(f, "1..1 ack"));
}

static void a_refused_message_rolls_the_commit_back(void **state)
{
    struct fixture *f = *state;
    commit_an_ack_and_a_publish(f);
    session_confirm(f->h.session, 1, 1, false);
    expect_frames(f, 0, "disposition 2 0x25, flow credit=4");
    assert_true(broker_got(f, "1..1 fail"));
}

static void expect_rollback(struct fixture *f)
{
    fixture_turn(f, 0);
    buf_clear(&f->output);
    transfer(f, (struct amqp10_transfer){2, amqp10_some(2)}, COMMIT);
    expect_frames(f, 0, "disposition 2 0x25, flow credit=4");
    assert_true(broker_got(f, "1..1 fail") && !broker_got(f, "1..1 ack"));
}

static void an_unroutable_message_rolls_the_commit_back(void **state)
{
    accept_in_a_transaction(*state, "/exchanges/amq.direct/nobody");
    transfer(*state, (struct amqp10_transfer){1, amqp10_some(1), .state = BYTES(IN_TRANSACTION)}, MESSAGE);
    expect_rollback(*state);
}

static void a_consumer_timeout_rolls_the_commit_back(void **state)
{
    struct fixture *f = *state;
    accept_in_a_transaction(f, "/queues/q");
    transfer(f, (struct amqp10_transfer){1, amqp10_some(1), .state = BYTES(IN_TRANSACTION)}, MESSAGE);
    fixture_turn(f, 0);
    session_consumer_cancelled(f->h.session, 1, 1, 1, 1000);
    expect_rollback(f);
    assert_false(broker_got(f, "publish"));
}

static void an_accept_after_the_consumer_timeout_rolls_the_commit_back(void **state)
{
    struct fixture *f = *state;
    receive_and_declare(f, "/queues/q");
    fixture_turn(f, 0);
    session_consumer_cancelled(f->h.session, 1, 1, 1, 1000);
    SAY(f, AMQP10_DISPOSITION, .disposition = {true, 0, .settled = true, .state = BYTES(IN_TRANSACTION)});
    transfer(f, (struct amqp10_transfer){1, amqp10_some(1), .state = BYTES(IN_TRANSACTION)}, MESSAGE);
    fixture_turn(f, 0);
    buf_clear(&f->output);
    transfer(f, (struct amqp10_transfer){2, amqp10_some(2)}, COMMIT);
    expect_frames(f, 0, "disposition 2 0x25, flow credit=4");
    assert_false(broker_got(f, "publish"));
}

/* The range includes a delivery that is settled already, which the standard allows. */
static void an_earlier_detach_does_not_roll_a_later_commit_back(void **state)
{
    struct fixture *f = *state;
    receive_and_declare(f, "/queues/q");
    SAY(f, AMQP10_DETACH);
    expect_frames(f, 0, "transfer, disposition 0 0x33, detach ");
    attach(f, 0, AMQP10_SOURCE, AMQP10_SEND_UNSETTLED);
    grant(f, 100, 2);
    for (int i = 0; i < 2; i++) harness_deliver(&f->h, 1, 1, 2, "body");
    SAY(f, AMQP10_DISPOSITION, .disposition = {true, 1, .settled = true});
    SAY(f, AMQP10_DISPOSITION, .disposition = {true, 1, amqp10_some(2), true, .state = BYTES(IN_TRANSACTION)});
    transfer(f, (struct amqp10_transfer){2, amqp10_some(1)}, COMMIT);
    expect_frames(f, 0, "transfer, transfer, disposition 1 0x24, flow credit=4");
    assert_true(broker_got(f, "3..3 ack"));
}

static void begin_a_message_in_a_transaction(struct fixture *f)
{
    accept_in_a_transaction(f, "/queues/q");
    transfer(f, (struct amqp10_transfer){1, amqp10_some(1), .more = true, .state = BYTES(IN_TRANSACTION)}, MESSAGE);
}

static void an_incomplete_message_rolls_the_commit_back(void **state)
{
    begin_a_message_in_a_transaction(*state);
    expect_rollback(*state);
}

static void a_detach_within_a_message_rolls_the_commit_back(void **state)
{
    struct fixture *f = *state;
    begin_a_message_in_a_transaction(f);
    SAY(f, AMQP10_DETACH, .detach.handle = 1);
    expect_rollback(f);
}

static void a_message_on_another_session_rolls_the_commit_back(void **state)
{
    struct fixture *f = *state;
    struct amqp10_attach a = {slice_str("other"), .target = BYTES("\0\x53\x29\xc0\x0c\1\xa1\x09/queues/q")};
    struct amqp10_transfer t = {0, amqp10_some(0), .state = BYTES(IN_TRANSACTION)};
    accept_in_a_transaction(f, "/queues/q");
    amqp10_frame_put(&f->h.input, 1, &(struct amqp10_performative){AMQP10_BEGIN});
    amqp10_frame_put(&f->h.input, 1, &(struct amqp10_performative){AMQP10_ATTACH, .attach = a});
    amqp10_frame_put_transfer(&f->h.input, 1, &t, MESSAGE, 1024);
    expect_rollback(f);
}

static void a_management_request_in_a_transaction_is_rejected(void **state)
{
    struct fixture *f = *state;
    accept_in_a_transaction(f, "/management");
    SAY(f, AMQP10_ATTACH,
        .attach = {slice_str("link"), 3, true, .source = BYTES("\0\x53\x28\xc0\x0e\1\xa1\x0b/management")});
    transfer(f, (struct amqp10_transfer){1, amqp10_some(1), .state = BYTES(IN_TRANSACTION)},
             BYTES("\0\x53\x73\xc0\x1f\4\x43\x40\xa1\x12/queues/q/messages\xa1\6DELETE"));
    expect_rollback(f);
    assert_false(broker_got(f, "purge"));
}

static void nothing_is_delivered_while_a_close_waits_for_confirms(void **state)
{
    struct fixture *f = *state;
    attach(f, 0, AMQP10_SOURCE, AMQP10_SEND_SETTLED);
    attach(f, 1, AMQP10_TARGET, AMQP10_SEND_MIXED);
    grant(f, 100, 1);
    transfer(f, (struct amqp10_transfer){1, amqp10_some(0), .settled = true}, MESSAGE);
    SAY(f, AMQP10_CLOSE);
    expect_frames(f, 0, "");
    harness_deliver(&f->h, 1, 1, 1, "body");
    session_confirm(f->h.session, 1, 1, true);
    expect_frames(f, 0, "close ");
    assert_false(broker_got(f, "1..1 ack"));
}

static void a_management_request_may_begin_with_a_null_body(void **state)
{
    struct fixture *f = *state;
    SAY(f, AMQP10_ATTACH,
        .attach = {slice_str("m"), 0, true, .source = BYTES("\0\x53\x28\xc0\x0e\1\xa1\x0b/management")});
    SAY(f, AMQP10_ATTACH, .attach = {slice_str("m"), 1, .target = BYTES("\0\x53\x29\xc0\x0e\1\xa1\x0b/management")});
    transfer(f, (struct amqp10_transfer){1, amqp10_some(0), .settled = true},
             BYTES("\0\x53\x77\x40\0\x53\x73\xc0\x13\4\x43\x40\xa1\x09/queues/q\xa1\3GET"));
    expect_frames(f, 0, "attach, attach, flow credit=4");
    grant(f, 100, 1);
    assert_non_null(memmem(f->output.data, f->output.size, "\xa1\003200", 5));
}

static void heartbeats_go_out_and_silence_ends_the_connection(void **state)
{
    expect_frames(*state, 999, "");
    expect_frames(*state, 1, "empty");
    expect_frames(*state, 60000, "empty, close amqp:resource-limit-exceeded");
}

static void errors_end_the_session_or_the_connection(void **state)
{
    struct fixture *f = *state;
    SAY(f, AMQP10_DETACH, .detach.handle = 5);
    SAY(f, AMQP10_FLOW, .flow.echo = true);
    SAY(f, AMQP10_END);
    SAY(f, AMQP10_BEGIN);
    expect_frames(f, 0, "end amqp:session:unattached-handle, begin");
    buf_put_slice(&f->h.input, BYTES("\x7f\0\0\0\2\0\0\0"));
    expect_frames(f, 0, "close amqp:connection:framing-error");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_header_decides_the_protocol),
        TEST(outcomes_wait_for_the_queue_and_detach_for_the_outcomes),
        TEST(a_publish_that_times_out_gets_no_outcome),
        TEST(a_publisher_without_credit_is_detached),
        TEST(an_aborted_message_is_dropped),
        TEST(an_alarm_closes_the_window_of_publishers_only),
        TEST(nothing_passes_a_closed_window_far_above_the_quota),
        TEST(deliveries_respect_window_and_credit),
        TEST(a_reader_that_never_settles_costs_bounded_memory),
        TEST(a_client_that_does_not_read_is_not_read_either),
        TEST(a_commit_is_accepted_when_it_is_stored),
        TEST(a_refused_message_rolls_the_commit_back),
        TEST(an_unroutable_message_rolls_the_commit_back),
        TEST(a_consumer_timeout_rolls_the_commit_back),
        TEST(an_accept_after_the_consumer_timeout_rolls_the_commit_back),
        TEST(an_earlier_detach_does_not_roll_a_later_commit_back),
        TEST(an_incomplete_message_rolls_the_commit_back),
        TEST(a_detach_within_a_message_rolls_the_commit_back),
        TEST(a_message_on_another_session_rolls_the_commit_back),
        TEST(a_management_request_in_a_transaction_is_rejected),
        TEST(nothing_is_delivered_while_a_close_waits_for_confirms),
        TEST(a_management_request_may_begin_with_a_null_body),
        TEST(heartbeats_go_out_and_silence_ends_the_connection),
        TEST(errors_end_the_session_or_the_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
