/* A leader's entries on a link that is busy with them; and its follower, who gets them in parts. */
#include "tests/unit/replication/group/group_bench.h"

enum { MIB = 1 << 20, PEER = 2 };

static void propose(struct bench *b, uint32_t size)
{
    struct blob *chunk = blob_create(size);
    memset(chunk->data, 'x', size);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, size}), 0);
    turn(b);
}

static void pass(struct bench *b, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++) turn(b);
}

/* The third member keeps the majority, so that the leader has time for its slow peer. */
static void pass_with_third(struct bench *b, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 50) {
        acknowledge(b, 3);
        pass(b, 48);
    }
    assert_true(status(b).leads);
}

/* All is quiet, then an entry is on its way to the peer. */
static uint64_t send_one(struct bench *b)
{
    open_and_lead(b);
    acknowledge(b, PEER);
    acknowledge(b, 3);
    uint64_t known = status(b).last_index;
    b->heard[PEER] = (struct heard){0};
    b->waiting = MIB;
    propose(b, MIB);
    assert_int_equal(b->heard[PEER].entries, 1);
    return known;
}

static void an_entry_on_its_way_is_not_sent_again(void **state)
{
    struct bench *b = *state;
    send_one(b);
    pass_with_third(b, 3000);
    assert_int_equal(b->heard[PEER].entries, 1);
}

static void heartbeats_that_pass_entries_name_what_the_peer_has(void **state)
{
    struct bench *b = *state;
    uint64_t known = send_one(b), before = b->heard[PEER].messages;
    pass_with_third(b, 1000);
    assert_true(b->heard[PEER].messages >= before + 8); /* each 100 ms */
    assert_int_equal(b->heard[PEER].last_prev, known);
    assert_true(b->heard[PEER].last_commit <= known);
    b->waiting = 0; /* it has left: is it there? */
    pass_with_third(b, 200);
    assert_int_equal(b->heard[PEER].last_prev, known + 1);
}

static void a_peer_that_has_not_taken_an_entry_gets_it_again(void **state)
{
    struct bench *b = *state;
    uint64_t known = send_one(b);
    b->waiting = 0;
    pass_with_third(b, 200);
    say(b, PEER,
        (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT,
                              .term = status(b).term,
                              .rejected = known + 1,
                              .last_log_index = known});
    pass_with_third(b, 200);
    assert_int_equal(b->heard[PEER].entries, 2);
}

static void a_link_that_broke_gets_the_entry_again(void **state)
{
    struct bench *b = *state;
    send_one(b);
    group_link_lost(b->group, PEER);
    b->waiting = 0;
    pass_with_third(b, 1000);
    assert_int_equal(b->heard[PEER].entries, 2);
}

static void entries_wait_for_room_on_the_link(void **state)
{
    struct bench *b = *state;
    send_one(b);
    b->waiting = 64 * MIB;
    for (int i = 0; i < 5; i++) propose(b, MIB);
    assert_int_equal(b->heard[PEER].entries, 1);
    b->waiting = 0;
    b->congestion = UINT64_C(1) << 30; /* from others */
    turn(b);
    assert_int_equal(b->heard[PEER].entries, 1);
    b->congestion = 0;
    turn(b);
    assert_int_equal(b->heard[PEER].entries, 6);
    b->congestion = UINT64_C(1) << 30;
    propose(b, 100); /* a small one passes what others wait for */
    assert_int_equal(b->heard[PEER].entries, 7);
}

/* The link takes all, and the third member syncs all; the peer nothing. Returns the last entry that it has. */
static uint64_t outrun_peer(struct bench *b)
{
    b->params.unsynced_bytes = 8 * MIB;
    uint64_t known = send_one(b);
    b->waiting = 0;
    for (int i = 1; i < 20; i++) {
        propose(b, MIB);
        acknowledge(b, 3);
    }
    assert_int_equal(status(b).commit_index, known + 20);
    assert_int_equal(b->heard[PEER].entries, 8);
    return known;
}

static void answer(struct bench *b, uint64_t last, uint64_t rejected)
{
    say(b, PEER,
        (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .rejected = rejected, .last_log_index = last});
    turn(b);
}

static void a_peer_with_a_slow_disk_gets_more_when_it_has_synced(void **state)
{
    struct bench *b = *state;
    uint64_t known = outrun_peer(b);
    answer(b, known + 3, 0);
    assert_int_equal(b->heard[PEER].entries, 8);
    answer(b, known + 4, 0);
    assert_int_equal(b->heard[PEER].entries, 12);
    answer(b, known + 12, 0);
    assert_int_equal(b->heard[PEER].entries, 20);
}

static void one_that_never_syncs_since_it_took_nothing_gets_them_again(void **state)
{
    struct bench *b = *state;
    uint64_t known = outrun_peer(b);
    pass_with_third(b, 200);
    assert_int_equal(b->heard[PEER].last_prev, known + 8);
    assert_true(b->heard[PEER].last_commit <= known + 8);
    answer(b, known, known + 8);
    pass_with_third(b, 200);
    assert_true(b->heard[PEER].entries > 8);
}

/* --- a follower --- */

/* It hears a leader; then, for `ms`, parts of an entry only. */
static void follow(struct bench *b, uint64_t ms, bool parts)
{
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    say(b, PEER, (struct core_message){.type = CORE_APPEND_ENTRIES, .term = 2});
    for (uint64_t i = 0; i < ms; i++) {
        if (parts && i % 20 == 0) group_coming(b->group, PEER, b->now_ms);
        turn(b);
    }
}

static void parts_of_an_entry_are_a_sign_of_life(void **state)
{
    struct bench *b = *state;
    follow(b, 3000, true);
    assert_false(b->asked);
    assert_int_equal(status(b).leader, PEER);
}

static void silence_is_none(void **state)
{
    struct bench *b = *state;
    follow(b, 3000, false);
    assert_true(b->asked);
}

static void parts_of_what_an_old_leader_sent_count_for_a_while_only(void **state)
{
    struct bench *b = *state;
    follow(b, 10000, true);
    assert_true(b->asked);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_entry_on_its_way_is_not_sent_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(heartbeats_that_pass_entries_name_what_the_peer_has, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_peer_that_has_not_taken_an_entry_gets_it_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_link_that_broke_gets_the_entry_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(entries_wait_for_room_on_the_link, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_peer_with_a_slow_disk_gets_more_when_it_has_synced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_that_never_syncs_since_it_took_nothing_gets_them_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(parts_of_an_entry_are_a_sign_of_life, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silence_is_none, set_up, tear_down),
        cmocka_unit_test_setup_teardown(parts_of_what_an_old_leader_sent_count_for_a_while_only, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
