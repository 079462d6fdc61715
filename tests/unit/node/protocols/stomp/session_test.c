/* What a STOMP session does when the broker is slow, when time passes, and at its limits. */
#include <setjmp.h>

#include "node/protocols/common/connection/conn.h"
#include "tests/unit/node/protocols/stomp/fixture.h"

#include <cmocka.h>

static int set_up(void **state)
{
    fixture_init(*state = mem_alloc(sizeof(struct fixture)), NULL);
    harness_queue(&((struct fixture *)*state)->h, "q");
    return 0;
}

static int tear_down(void **state)
{
    fixture_close(*state);
    mem_free(*state);
    return 0;
}

/* Takes the output after `elapsed_ms`, with "$" in place of NUL. The text is valid until the next turn. */
static const char *output_after(struct fixture *f, uint64_t elapsed_ms)
{
    fixture_turn(f, elapsed_ms);
    for (size_t i = 0; i < f->output.size; i++)
        if (!f->output.data[i]) f->output.data[i] = '$';
    buf_put_u8(&f->output, 0);
    buf_clear(&f->output);
    return (const char *)f->output.data;
}

#define assert_contains(text, part) assert_non_null(strstr(text, part))

static struct fixture *connected(void **state)
{
    fixture_send(*state, "CONNECT\naccept-version:1.1,1.2\n\n");
    assert_string_equal(output_after(*state, 0),
                        "CONNECTED\nserver:RabbitMQ/3.13.7\nsession:session-AQEBAQEBAQEBAQEBAQEBAQ\n"
                        "heart-beat:0,0\nversion:1.2\n\n$\n");
    return *state;
}

static void receipts_wait_for_confirms_and_keep_their_order(void **state)
{
    struct fixture *f = connected(state);
    f->h.lingers = true;
    fixture_send(f, "SEND\ndestination:/queue/q\nreceipt:1\nreply-to:/temp-queue/r\n\n");
    fixture_send(f, "SEND\ndestination:/queue/q\nreceipt:\n\n");
    fixture_send(f, "DISCONNECT\nreceipt:bye\n\n");
    session_confirm(f->h.session, 1, 2, true);
    assert_string_equal(output_after(f, 0), "");
    session_confirm(f->h.session, 1, 1, true);
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:1\n\n$\nRECEIPT\nreceipt-id:\n\n$\n");
    session_parted(f->h.session, 1);
    session_parted(f->h.session, 0);
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:bye\n\n$\n");
}

static void a_disconnect_waits_while_its_messages_take_turns(void **state)
{
    struct fixture *f = connected(state);
    struct conn *c = conn_of(f->h.session);
    f->h.lingers = true;
    fixture_send(f, "SEND\ndestination:/queue/q\n\n");
    fixture_send(f, "DISCONNECT\nreceipt:bye\n\n");
    uint64_t timeout_at_ms = c->phase_ends_ms;
    session_close_progressed(f->h.session, 1, timeout_at_ms - 1);
    session_tick(f->h.session, timeout_at_ms);
    assert_int_equal(c->phase, CONN_LEAVING);
    session_tick(f->h.session, timeout_at_ms + CONN_LEAVE_TIMEOUT_MS);
    assert_int_not_equal(c->phase, CONN_LEAVING);
}

static void the_receipt_of_commit_waits_for_its_acks(void **state)
{
    struct fixture *f = connected(state);
    f->h.settling_groups = 1;
    fixture_send(f, "SUBSCRIBE\ndestination:/amq/queue/q\nid:s\nack:client\n\n");
    harness_deliver(&f->h, 1, 1, 1, "hi");
    assert_contains(output_after(f, 0), "MESSAGE");
    fixture_send(f, "BEGIN\ntransaction:t\n\n");
    fixture_send(f, "ACK\nid:T_s@@session-AQEBAQEBAQEBAQEBAQEBAQ@@1\ntransaction:t\n\n");
    fixture_send(f, "COMMIT\ntransaction:t\nreceipt:commit\n\n");
    assert_string_equal(output_after(f, 0), "");
    session_confirm(f->h.session, 1, 1, true);
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:commit\n\n$\n");
    fixture_send(f, "SEND\ndestination:/amq/queue/q\nreceipt:send\n\n");
    assert_string_equal(output_after(f, 0), "");
    session_confirm(f->h.session, 1, 2, true);
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:send\n\n$\n");
}

static void a_timeout_is_no_definite_failure(void **state)
{
    struct fixture *f = connected(state);
    fixture_send(f, "BEGIN\ntransaction:t\n\n");
    fixture_send(f, "SEND\ndestination:/queue/q\nreceipt:1\ntransaction:t\n\n");
    fixture_send(f, "COMMIT\nreceipt:2\ntransaction:t\n\n");
    const char *output = output_after(f, f->h.settings.publish_timeout_ms);
    assert_contains(output, "message:internal_error\n");
    assert_null(strstr(output, "receipt-id"));
    assert_int_equal(session_state(f->h.session), SESSION_CLOSED);
}

static void the_receipt_of_subscribe_precedes_its_messages(void **state)
{
    struct fixture *f = connected(state);
    f->h.slow = true;
    fixture_send(f, "SUBSCRIBE\ndestination:/amq/queue/q\nid:s\nack:client\nreceipt:1\n\n");
    harness_deliver(&f->h, 1, 1, 1, "hi");
    harness_reply(&f->h, &(struct backend_reply){0});
    assert_string_equal(output_after(f, 0),
                        "RECEIPT\nreceipt-id:1\n\n$\nMESSAGE\nsubscription:s\ndestination:/exchange/x/k\n"
                        "message-id:T_s@@session-AQEBAQEBAQEBAQEBAQEBAQ@@1\nredelivered:false\n"
                        "ack:T_s@@session-AQEBAQEBAQEBAQEBAQEBAQ@@1\npersistent:true\ncontent-length:2\n\nhi$\n");
    f->h.log_read = f->h.log.size;
    fixture_send(f, "ACK\nid:T_s@@session-of-an-earlier-connection@@1\n\n");
    assert_contains(output_after(f, 0), "message:Invalid header\n");
    fixture_send(f, "BEGIN\ntransaction:t\n\n");
    fixture_send(f, "ACK\nid:T_s@@session-AQEBAQEBAQEBAQEBAQEBAQ@@1\ntransaction:t\nreceipt:2\n\n");
    asked_nothing(&f->h);
    fixture_send(f, "COMMIT\ntransaction:t\n\n");
    asked(&f->h, "settle group=1 1..1 ack");
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:2\n\n$\n");
}

static void a_silent_client_is_dropped_unless_an_alarm_blocks_it(void **state)
{
    struct fixture *f = *state;
    fixture_send(f, "CONNECT\nheart-beat:10,2900\n\n");
    assert_contains(output_after(f, 0), "heart-beat:2000,1000\nversion:1.0\n");
    session_block(f->h.session, "low on disk");
    fixture_send(f, "SEND\ndestination:/topic/t\nreceipt:1\n\n");
    assert_string_equal(output_after(f, 60000), "\n");
    session_block(f->h.session, NULL);
    assert_contains(output_after(f, 0), "RECEIPT");
    assert_string_equal(output_after(f, 2000), "\n");
    assert_int_equal(session_state(f->h.session), SESSION_OPEN);
    fixture_turn(f, 1000);
    assert_int_equal(session_state(f->h.session), SESSION_CLOSED);
}

static void hold_and_raise_an_alarm(void *self, struct backend_channel *c, bool holds)
{
    (void)c;
    if (holds) session_block(((struct harness *)self)->session, "low on memory");
}

static void an_alarm_stops_a_commit_only_before_it_begins(void **state)
{
    struct fixture *f = connected(state);
    f->h.backend.hold = hold_and_raise_an_alarm;
    f->h.confirm_now = true;
    fixture_send(f, "BEGIN\ntransaction:t\n\n");
    fixture_send(f, "SEND\ndestination:/amq/queue/q\ntransaction:t\n\n");
    fixture_send(f, "SEND\ndestination:/amq/queue/q\ntransaction:t\n\n");
    session_block(f->h.session, "low on memory");
    fixture_send(f, "COMMIT\ntransaction:t\nreceipt:1\n\n");
    assert_string_equal(output_after(f, 0), "");
    session_block(f->h.session, NULL);
    assert_string_equal(output_after(f, 0), "RECEIPT\nreceipt-id:1\n\n$\n");
}

static void a_failed_login_is_delayed_and_final(void **state)
{
    struct fixture *f = *state;
    f->h.refusal_delay_ms = 3000;
    fixture_send(f, "CONNECT\nlogin:guest\npasscode:wrong\n\n");
    fixture_send(f, "CONNECT\n\n");
    assert_string_equal(output_after(f, 2999), "");
    assert_contains(output_after(f, 1), "Access refused for user 'guest'$");
}

static void the_login_has_a_timeout(void **state)
{
    fixture_send(*state, "SEND\n\n");
    assert_contains(output_after(*state, 0), "You must log in using CONNECT first");
    assert_contains(output_after(*state, 10000), "message:Login timeout\n");
}

static void transactions_are_bounded(void **state)
{
    struct fixture *f = connected(state);
    fixture_send(f, "BEGIN\ntransaction:t\n\n");
    for (int i = 0; i < 68; i++) {
        assert_string_equal(output_after(f, 0), "");
        buf_printf(&f->h.input, "SEND\ntransaction:t\n\n%1000000s", "");
        fixture_send(f, "");
    }
    assert_contains(output_after(f, 0), "message:Transaction too large\n");
    assert_int_equal(session_state(f->h.session), SESSION_CLOSED);
}

static void invalid_frames_name_their_cause(void **state)
{
    static const struct {
        const char *format, *error;
        bool closes;
    } cases[] = {
        {"SEND\nno colon%s\n\n", "has no colon", true},
        {"SEND\na:\\t%s\n\n", "invalid escape", true},
        {"SEND\na:b%s", "ends before the blank line", true},
        {"SEND\ncontent-length:-1%s\n\n", "not a number", true},
        {"SEND\ncontent-length:1\n\n%2s", "does not end with NUL", true},
        {"SEND\ncontent-length:9223372036854775807%s\n\n", "stomp.max_frame_size", true},
        {"SEND\n\n%1048576s", "stomp.max_frame_size", true},
        {"SEND\na:%65536s\n\n", "longer than 64 KiB", true},
        {"SEND\ndestination:/queue/new\nx-expires:soon%s\n\n", "x-expires", true},
        {"SEND\ndestination:/queue/%256s\n\n", "at most 255 bytes", false},
        {"SEND\ndestination:/queue/a\\nb%s\n\n", "line breaks", false},
        {"SEND\ndestination:/topic/a/b%s\n\n", "with dots", false},
        {"SEND\ntype:%256s\n\n", "'type' must have a value", false},
        {"SEND\n%256s:x\n\n", "must have a name", false},
        {"SEND\npriority:256%s\n\n", "'priority' must be", false},
        {"SUBSCRIBE\ndestination:q\nid:%254s\n\n", "at most 253 bytes", false},
        {"SUBSCRIBE\ndestination:q\nack:clint%s\n\n", "'ack' must be", false},
        {"SUBSCRIBE\ndestination:q\nprefetch-count:65536%s\n\n", "from 0 to 65535", false},
        {"SUBSCRIBE\ndestination:/topic/t\nx-queue-name:%256s\n\n", "'x-queue-name' must be", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fixture *f = connected(state);
        buf_printf(&f->h.input, cases[i].format, "");
        fixture_send(f, "");
        if (!strstr(output_after(f, 0), cases[i].error)) fail_msg("no error says: %s", cases[i].error);
        assert_int_equal(session_state(f->h.session), cases[i].closes ? SESSION_CLOSED : SESSION_OPEN);
        fixture_close(f);
        fixture_init(f, NULL);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(receipts_wait_for_confirms_and_keep_their_order),
        TEST(a_disconnect_waits_while_its_messages_take_turns),
        TEST(the_receipt_of_commit_waits_for_its_acks),
        TEST(a_timeout_is_no_definite_failure),
        TEST(the_receipt_of_subscribe_precedes_its_messages),
        TEST(a_silent_client_is_dropped_unless_an_alarm_blocks_it),
        TEST(an_alarm_stops_a_commit_only_before_it_begins),
        TEST(a_failed_login_is_delayed_and_final),
        TEST(the_login_has_a_timeout),
        TEST(transactions_are_bounded),
        TEST(invalid_frames_name_their_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
