/* What an end promises has happened before it is said. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/node/protocols/amqp/session/harness.h"

static void say_close(struct harness *h, uint16_t channel)
{
    say_empty(h, channel, channel ? AMQP_CHANNEL_CLOSE : AMQP_CONNECTION_CLOSE);
}

static void close_ok_of_a_connection_waits_for_its_channels_and_its_queues(void **state)
{
    (void)state;
    for (int in_time = 0; in_time < 2; in_time++) {
        struct harness h;
        harness_open(&h);
        say_empty(&h, 2, AMQP_CHANNEL_OPEN);
        harness_line(&h);
        harness_asked(&h);
        h.lingers = true;
        say_close(&h, 0);
        asked(&h, "close 1");
        asked(&h, "close 2");
        asked(&h, "leave");
        if (in_time) {
            session_parted(h.session, 0);
            session_parted(h.session, 2);
            hears_nothing(&h);
            assert_int_equal(session_state(h.session), SESSION_CLOSING);
            session_parted(h.session, 1);
        } else {
            session_tick(h.session, session_deadline_ms(h.session) - 1);
            hears_nothing(&h);
            session_tick(h.session, session_deadline_ms(h.session)); /* no majority: not for ever */
        }
        hears(&h, "0 connection.close-ok");
        assert_int_equal(session_state(h.session), SESSION_CLOSED);
        asked_nothing(&h);
        harness_close(&h);
    }
}

static void close_ok_of_a_channel_waits_and_the_others_go_on(void **state)
{
    (void)state;
    struct harness h;
    harness_open(&h);
    say_empty(&h, 2, AMQP_CHANNEL_OPEN);
    harness_line(&h);
    h.lingers = true;
    say_close(&h, 1);
    hears_nothing(&h);
    say_empty(&h, 2, AMQP_CONFIRM_SELECT);
    hears(&h, "2 confirm.select-ok");
    say_empty(&h, 1, AMQP_CHANNEL_OPEN); /* the number is not free yet: it waits */
    assert_true(session_stalled(h.session));
    hears_nothing(&h);
    session_parted(h.session, 1);
    hears(&h, "1 channel.close-ok");
    harness_flush(&h);
    hears(&h, "1 channel.open-ok channel_id=\"\"");
    say_close(&h, 1);
    session_tick(h.session, h.now_ms += 5000);
    hears(&h, "1 channel.close-ok");
    harness_close(&h);
}

static void errors_are_told_when_what_they_lead_to_has_happened(void **state)
{
    (void)state;
    struct harness h;
    harness_open(&h);
    h.lingers = true;
    say_ack(&h, 1, 9, false);
    hears_nothing(&h);
    session_parted(h.session, 1);
    hears(&h, "1 channel.close reply_code=406 reply_text=\"PRECONDITION_FAILED - unknown delivery tag 9\" class_id=60 "
              "method_id=80");
    say_close_ok(&h, 1);
    say_empty(&h, 1, AMQP_CHANNEL_OPEN);
    hears(&h, "1 channel.open-ok channel_id=\"\"");
    say_empty(&h, 1, AMQP_CHANNEL_OPEN);
    hears_nothing(&h);
    say_close(&h, 0); /* both at once: it is heard after ours was said */
    session_parted(h.session, 1);
    hears_nothing(&h);
    session_parted(h.session, 0);
    hears(&h, "0 connection.close reply_code=504 reply_text=\"CHANNEL_ERROR - second 'channel.open' seen\" class_id=20 "
              "method_id=10");
    harness_flush(&h);
    hears(&h, "0 connection.close-ok");
    say_close_ok(&h, 0);
    assert_int_equal(session_state(h.session), SESSION_CLOSED);
    harness_close(&h);
}

static void the_broker_knows_which_clients_have_gone_without_a_word(void **state)
{
    (void)state;
    for (int with_a_word = 0; with_a_word < 2; with_a_word++) {
        struct harness h;
        harness_open(&h);
        harness_asked(&h);
        if (with_a_word) say_close(&h, 0);
        session_abandon(h.session);
        if (!with_a_word) asked(&h, "lost");
        asked(&h, "close 1");
        asked(&h, "leave");
        asked_nothing(&h);
        harness_close(&h);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(close_ok_of_a_connection_waits_for_its_channels_and_its_queues),
        cmocka_unit_test(close_ok_of_a_channel_waits_and_the_others_go_on),
        cmocka_unit_test(errors_are_told_when_what_they_lead_to_has_happened),
        cmocka_unit_test(the_broker_knows_which_clients_have_gone_without_a_word),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
