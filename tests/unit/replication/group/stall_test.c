/* A replica whose disk hangs gives up its leadership and does not get it back; equally slow disks change nothing. */
#include "tests/unit/replication/group/group_bench.h"

static struct group_disk disk;

static int set_up_with_disk(void **state)
{
    set_up(state);
    disk = (struct group_disk){0};
    ((struct bench *)*state)->params.disk = &disk;
    return 0;
}

/* Time passes, and no write completes. */
static void hang_for(struct bench *b, uint64_t ms)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms;) {
        b->now_ms++;
        group_turn(b->group, b->now_ms, WALL_CLOCK_MS + b->now_ms);
    }
}

static void peer_has(struct bench *b, uint8_t peer, uint64_t index)
{
    say(b, peer,
        (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .last_log_index = index});
    hang_for(b, 1);
}

static void peer_reports(struct bench *b, uint8_t peer, const char *bytes)
{
    struct blob *report = blob_copy(bytes, strlen(bytes));
    group_receive(b->group, peer, GROUP_MESSAGE_STALLED, report, 0, report->size, b->now_ms);
    blob_unref(report);
}

static void peer_reports_stall(struct bench *b, uint8_t peer)
{
    peer_reports(b, peer, "\1");
}

static void peer_reports_recovery(struct bench *b, uint8_t peer)
{
    peer_reports(b, peer, "\x01\x09");
}

static void lead_and_stall(struct bench *b)
{
    open_and_lead(b);
    acknowledge(b, 3);
    disk = (struct group_disk){.stalled = true, .suspect = true};
    hang_for(b, 1);
}

static void a_stalled_leader_hands_over_to_a_follower_that_still_syncs(void **state)
{
    struct bench *b = *state;
    lead_and_stall(b);
    peer_has(b, 2, status(b).last_index);
    assert_int_equal(b->handed_to, 0); /* Node 2 could not commit without this node. */
    peer_has(b, 3, status(b).last_index);
    assert_int_not_equal(b->handed_to, 0);
}

static void peers_sync_the_proof(struct bench *b)
{
    peer_has(b, 2, status(b).last_index);
    peer_has(b, 3, status(b).last_index);
}

static void check_successor_when_recovered(struct bench *b, uint8_t recovered, uint8_t successor)
{
    lead_and_stall(b);
    peer_reports_recovery(b, recovered);
    peers_sync_the_proof(b);
    assert_int_equal(b->handed_to, successor);
}

static void a_recovered_node_2_counts_but_is_not_the_first_choice(void **state)
{
    check_successor_when_recovered(*state, 2, 3);
}

static void a_recovered_node_3_counts_but_is_not_the_first_choice(void **state)
{
    check_successor_when_recovered(*state, 3, 2);
}

static void a_recovered_follower_takes_over_if_no_other_can(void **state)
{
    struct bench *b = *state;
    lead_and_stall(b);
    peer_reports_recovery(b, 2);
    peer_reports_recovery(b, 3);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), ERR_BUSY);
    peers_sync_the_proof(b);
    assert_int_not_equal(b->handed_to, 0);
}

static void a_stalled_follower_does_not_count(void **state)
{
    struct bench *b = *state;
    lead_and_stall(b);
    peer_reports_stall(b, 2);
    peers_sync_the_proof(b);
    assert_int_equal(b->handed_to, 0);
}

static void a_stalled_leader_stays_if_the_followers_do_not_sync_either(void **state)
{
    struct bench *b = *state;
    lead_and_stall(b);
    uint64_t before_stall = status(b).last_index - 1;
    for (int i = 0; i < 30; i++) {
        disk.stalled = i % 10 != 0; /* One stall follows the other, and only the first adds an entry. */
        hang_for(b, 100);
        peer_has(b, 2, before_stall);
        peer_has(b, 3, before_stall);
    }
    assert_int_equal(b->handed_to, 0);
    assert_true(status(b).leads);
    assert_int_equal(status(b).last_index, before_stall + 1);
}

static void leadership_does_not_go_to_a_follower_that_reports_a_stall(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, 3);
    peer_reports_stall(b, 2);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), ERR_BUSY);
    for (int i = 0; i < 20; i++) { /* The report is not repeated, and expires. */
        hang_for(b, 100);
        acknowledge(b, 2);
    }
    peer_reports_stall(b, 3);
    assert_int_equal(group_transfer(b->group, 0, b->now_ms), 0);
    assert_int_equal(b->handed_to, 2);
}

static void a_handover_to_a_follower_that_stops_syncing_ends_after_an_election_timeout(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_copy("chunk", 5);
    open_and_lead(b);
    acknowledge(b, 3);
    assert_int_equal(group_propose(b->group, (struct part){blob_ref(chunk), 0, chunk->size}), 0);
    turn(b);
    acknowledge(b, 3);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), 0);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), ERR_BUSY);
    for (uint64_t end_ms = b->now_ms + b->params.election_timeout_ms + b->params.heartbeat_ms; b->now_ms < end_ms;)
        peer_has(b, 3, status(b).last_index);
    assert_int_equal(b->handed_to, 0);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
}

static void only_node_3_replies_for(struct bench *b, uint64_t ms)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms;) acknowledge(b, 3);
}

static void a_frozen_follower_is_no_successor_although_it_is_up_to_date(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    only_node_3_replies_for(b, b->params.election_timeout_ms + (2 * b->params.heartbeat_ms));
    assert_int_equal(status(b).match_index[1], status(b).last_index);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), ERR_BUSY);
    assert_int_equal(group_transfer(b->group, 0, b->now_ms), 0);
    assert_int_equal(b->handed_to, 3);
}

static void a_failed_handover_is_repeated_only_after_a_reply(void **state)
{
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, 2);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), 0);
    for (int i = 0; i < 1000; i++) {
        acknowledge(b, 3);
        assert_int_not_equal(group_transfer(b->group, 2, b->now_ms), 0);
    }
    acknowledge(b, 2);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), 0);
}

static void a_stalled_follower_reports_it_and_does_not_stand_for_election(void **state)
{
    struct bench *b = *state;
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    turn(b);
    disk = (struct group_disk){.stalled = true, .suspect = true};
    say(b, 2, (struct core_message){.type = CORE_APPEND_ENTRIES, .term = 2, .prev_index = 1, .prev_term = 1});
    assert_int_equal(b->stall_reports, 1);
    assert_int_equal(b->successes, 0); /* Its new term is not durable. */
    say(b, 2, (struct core_message){.type = CORE_TIMEOUT_NOW, .term = 2, .last_log_index = 1, .last_log_term = 1});
    hang_for(b, 3000);
    assert_int_equal(status(b).term, 2);
    assert_int_equal(status(b).leader, 2);
    disk.stalled = false;
    for (int i = 0; i < 10; i++) turn(b);
    assert_true(b->asked);
}

static void a_stalled_follower_still_gets_the_entries_that_clients_wait_for(void **state)
{
    enum { ENTRIES = 10 * GROUP_ENTRIES_IN_FLIGHT_MAX };
    struct bench *b = *state;
    open_and_lead(b);
    acknowledge(b, 3);
    uint64_t before = b->heard[3].entries;
    for (int i = 0; i < ENTRIES; i++) {
        struct blob *chunk = blob_copy("chunk", 5);
        peer_reports_stall(b, 3);
        assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
        turn(b);
        acknowledge(b, 2);
    }
    assert_int_equal(b->heard[3].entries - before, ENTRIES);
    assert_int_equal(b->heard[3].last_commit, status(b).last_index);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up_with_disk, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_stalled_leader_hands_over_to_a_follower_that_still_syncs),
        TEST(a_recovered_node_2_counts_but_is_not_the_first_choice),
        TEST(a_recovered_node_3_counts_but_is_not_the_first_choice),
        TEST(a_recovered_follower_takes_over_if_no_other_can),
        TEST(a_stalled_follower_does_not_count),
        TEST(a_stalled_leader_stays_if_the_followers_do_not_sync_either),
        TEST(leadership_does_not_go_to_a_follower_that_reports_a_stall),
        TEST(a_handover_to_a_follower_that_stops_syncing_ends_after_an_election_timeout),
        TEST(a_frozen_follower_is_no_successor_although_it_is_up_to_date),
        TEST(a_failed_handover_is_repeated_only_after_a_reply),
        TEST(a_stalled_follower_reports_it_and_does_not_stand_for_election),
        TEST(a_stalled_follower_still_gets_the_entries_that_clients_wait_for),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
