/* Publishers whose messages are stuck do not hold up a client that arrives among them. */
#include "node/runtime/shard/input_turns.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/mem.h"

enum { SHARE_BYTES = 1 << 20, MESSAGE_BYTES = 30000, CROWD = 400, STEP_MS = 100, SETTLE_MS = 30000 };

struct client {
    struct input_client input;
    struct input_holding holding;
    size_t unread_bytes;
    bool is_paused;
};

struct bench {
    struct input_turns turns;
    struct client crowd[CROWD], other;
    uint64_t now_ms;
};

static struct client *client_of(struct input_client *c)
{
    return LIST_ITEM(c, struct client, input);
}

static struct input_holding holding(struct input_client *c)
{
    return client_of(c)->holding;
}

static bool never(struct input_client *c)
{
    (void)c;
    return false;
}

static size_t unread_bytes(struct input_client *c)
{
    return client_of(c)->unread_bytes;
}

static void await(struct input_client *c, size_t bytes)
{
    client_of(c)->is_paused = bytes > 1;
}

static void trim(struct input_client *c)
{
    (void)c;
}

static int set_up(void **state)
{
    static const struct input_client_ops ops = {holding, never, never, unread_bytes, await, trim};
    struct bench *b = *state = mem_zalloc(sizeof *b);
    input_turns_init(&b->turns, &ops);
    b->turns.share_bytes = SHARE_BYTES;
    for (unsigned i = 0; i < CROWD; i++) input_client_open(&b->crowd[i].input, &b->turns);
    input_client_open(&b->other.input, &b->turns);
    return 0;
}

static int tear_down(void **state)
{
    mem_free(*state);
    return 0;
}

/* What is read is never committed. */
static void read_socket(struct bench *b, struct client *c)
{
    if (c->is_paused || !c->unread_bytes) return;
    size_t bytes = input_client_read_size(&c->input, c->unread_bytes, false, b->now_ms);
    c->unread_bytes -= bytes;
    c->holding.uncommitted_bytes += bytes;
    input_client_note(&c->input, bytes, b->now_ms);
}

static void run(struct bench *b, uint64_t ms)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms; b->now_ms += STEP_MS) {
        read_socket(b, &b->other);
        for (unsigned i = 0; i < CROWD; i++) read_socket(b, &b->crowd[i]);
        input_turns_serve(&b->turns, b->now_ms);
    }
}

/* Returns how many of the crowd still wait after `ms`. */
static unsigned send_crowd(struct bench *b, bool has_alarm, uint64_t ms)
{
    unsigned waiting = 0;
    for (unsigned i = 0; i < CROWD; i++) {
        b->crowd[i].unread_bytes = MESSAGE_BYTES;
        b->crowd[i].holding.has_alarm = has_alarm;
    }
    run(b, ms);
    for (unsigned i = 0; i < CROWD; i++) waiting += b->crowd[i].unread_bytes > 0;
    return waiting;
}

static void a_blocked_vhost_holds_up_no_other(void **state)
{
    struct bench *b = *state;
    assert_true(send_crowd(b, true, 3000) > CROWD / 2);
    b->other.unread_bytes = MESSAGE_BYTES;
    read_socket(b, &b->other);
    assert_int_equal(b->other.unread_bytes, 0);
}

static void a_client_leaves_the_blocked_lane_when_its_alarm_ends(void **state)
{
    struct bench *b = *state;
    send_crowd(b, true, 3000);
    b->turns.is_closed = true;
    b->other = (struct client){.input = b->other.input, .holding.has_alarm = true, .unread_bytes = MESSAGE_BYTES};
    run(b, 1000);
    assert_int_equal(b->other.unread_bytes, MESSAGE_BYTES);
    b->other.holding.has_alarm = false;
    run(b, 3 * (uint64_t)STEP_MS);
    assert_int_equal(b->other.unread_bytes, 0);
}

static void stuck_messages_slow_the_turns_only_while_memory_is_short(void **state)
{
    struct bench *b = *state;
    b->turns.is_memory_short = true;
    assert_true(send_crowd(b, false, SETTLE_MS / 2) > 0);
    b->turns.is_memory_short = false;
    run(b, SETTLE_MS / 2);
    assert_int_equal(b->turns.waiter_count, 0);
}

static void broken_connections_are_read_at_once_up_to_a_share(void **state)
{
    struct bench *b = *state;
    unsigned read = 0;
    send_crowd(b, false, STEP_MS);
    for (struct client *c = b->crowd; c < b->crowd + CROWD; c++) {
        if (!c->is_paused) continue;
        input_client_hurry(&c->input);
        read_socket(b, c);
        read += !c->unread_bytes;
    }
    assert_int_equal(read, (SHARE_BYTES / MESSAGE_BYTES) + 1);
}

/* The kernel reports a part of the message after `ms`, because it can hold no more. */
static bool needs_reservation_after(struct bench *b, uint64_t ms)
{
    struct input_client *c = &b->other.input;
    b->other.holding = (struct input_holding){.input_bytes = MESSAGE_BYTES, .missing_bytes = 200000};
    b->other.unread_bytes = MESSAGE_BYTES;
    assert_int_equal(input_client_read_size(c, SIZE_MAX, false, b->now_ms), 0);
    assert_int_equal(c->state, INPUT_AWAITS_BYTES);
    c->needs_reservation = false;
    input_client_read_size(c, SIZE_MAX, false, b->now_ms + ms);
    return c->needs_reservation;
}

static void a_slow_message_needs_a_reservation_in_a_jam(void **state)
{
    send_crowd(*state, false, SETTLE_MS);
    assert_true(needs_reservation_after(*state, INPUT_STUCK_MS));
}

static void a_fast_message_needs_none(void **state)
{
    send_crowd(*state, false, SETTLE_MS);
    assert_false(needs_reservation_after(*state, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_blocked_vhost_holds_up_no_other, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_client_leaves_the_blocked_lane_when_its_alarm_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stuck_messages_slow_the_turns_only_while_memory_is_short, set_up, tear_down),
        cmocka_unit_test_setup_teardown(broken_connections_are_read_at_once_up_to_a_share, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_slow_message_needs_a_reservation_in_a_jam, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_fast_message_needs_none, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
