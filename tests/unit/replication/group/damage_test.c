/* A replica with a damaged file avoids leading, and the last intact replica is not removed. */
#include "replication/group/snapshot_internal.h"
#include "replication/store/store_internal.h"
#include "tests/unit/replication/group/group_bench.h"

static const struct group_disk disk = {0};
static enum file_damage mark;

static int set_up_leader(void **state)
{
    set_up(state);
    struct bench *b = *state;
    b->params.disk = &disk;
    mark = FILE_INTACT;
    open_and_lead(b);
    acknowledge(b, 3);
    return 0;
}

static void find_damage(struct bench *b, bool blocks_reader)
{
    damage_mark(b->store, &mark, &(struct err){.code = ERR_CORRUPT}, blocks_reader);
}

static void peer_reports_damage(struct bench *b, uint8_t peer)
{
    struct blob *report = blob_copy("\1\2", 2);
    group_receive(b->group, peer, GROUP_MESSAGE_STALLED, report, 0, report->size, b->now_ms);
    blob_unref(report);
}

/* All three replicas stay damaged until leadership is transferred or the time has passed. */
static void all_are_damaged_for(struct bench *b, uint64_t ms, bool blocks_reader)
{
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms && !b->handed_to;) {
        peer_reports_damage(b, 2);
        peer_reports_damage(b, 3);
        find_damage(b, blocks_reader);
        acknowledge(b, 2);
        acknowledge(b, 3);
    }
}

static void a_damaged_leader_hands_over_to_an_intact_follower(void **state)
{
    struct bench *b = *state;
    peer_reports_damage(b, 2);
    find_damage(b, false);
    turn(b);
    assert_int_equal(b->handed_to, 3);
}

static void leadership_does_not_move_among_damaged_replicas_without_need(void **state)
{
    struct bench *b = *state;
    all_are_damaged_for(b, 5000, false);
    assert_int_equal(b->handed_to, 0);
}

static void a_blocked_leader_tries_another_damaged_replica(void **state)
{
    struct bench *b = *state;
    all_are_damaged_for(b, 1000, true);
    assert_int_equal(b->handed_to, 0);
    all_are_damaged_for(b, 2000, true);
    assert_int_not_equal(b->handed_to, 0);
}

static void a_requested_handover_avoids_a_damaged_follower(void **state)
{
    struct bench *b = *state;
    peer_reports_damage(b, 2);
    assert_int_equal(group_transfer(b->group, 2, b->now_ms), 0);
    assert_int_equal(b->handed_to, 3);
}

static bool third_node_drains(void *self, uint8_t node)
{
    (void)self;
    return node == 3;
}

static void leadership_does_not_return_to_a_draining_node(void **state)
{
    struct bench *b = *state;
    b->io.drains = third_node_drains;
    peer_reports_damage(b, 2);
    find_damage(b, false);
    turn(b);
    assert_int_equal(b->handed_to, 0);
}

static void the_last_intact_replica_is_not_removed(void **state)
{
    struct bench *b = *state;
    peer_reports_damage(b, 2);
    find_damage(b, false);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_REMOVE, 3, b->now_ms), ERR_BUSY);
    assert_int_equal(group_change(b->group, GROUP_CHANGE_REMOVE, 2, b->now_ms), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_leader, tear_down)

static void receive(struct bench *b, uint8_t peer, uint8_t kind, const uint8_t *bytes, size_t size)
{
    struct blob *message = blob_copy(bytes, size);
    group_receive(b->group, peer, kind, message, 0, message->size, b->now_ms);
    blob_unref(message);
}

static void peer_reports_that_it_is_closed(struct bench *b, uint8_t peer)
{
    receive(b, peer, GROUP_MESSAGE_STALLED, (const uint8_t[]){1, 6}, 2);
}

static bool gets_permit(struct bench *b, uint8_t peer)
{
    b->transfer_type = 0;
    receive(b, peer, GROUP_MESSAGE_TRANSFER, (const uint8_t[]){TRANSFER_VERSION, TRANSFER_MAY_I_REBUILD, 0}, 3);
    return b->transfer_type == TRANSFER_REBUILD_PERMIT;
}

static void a_closed_replica_is_not_up_to_date(void **state)
{
    struct bench *b = *state;
    peer_reports_that_it_is_closed(b, 2);
    assert_int_equal(status(b).match_index[1], 0);
    acknowledge(b, 2);
    assert_int_equal(status(b).match_index[1], status(b).last_index);
}

static void one_follower_at_a_time_may_rebuild(void **state)
{
    struct bench *b = *state;
    assert_true(gets_permit(b, 2));
    for (uint64_t end_ms = b->now_ms + 5000; b->now_ms < end_ms;) {
        assert_false(gets_permit(b, 3));
        peer_reports_that_it_is_closed(b, 2);
        acknowledge(b, 3);
    }
    acknowledge(b, 2);
    assert_true(gets_permit(b, 3));
}

static void no_permit_without_a_majority_or_an_intact_source(void **state)
{
    struct bench *b = *state;
    group_node_dead(b->group, 3, b->now_ms);
    assert_false(gets_permit(b, 2));
    acknowledge(b, 3);
    find_damage(b, false);
    assert_false(gets_permit(b, 2));
}

/* Node 2 is closed, and needs a checkpoint that reaches `index`, which it knows to be committed. */
static bool gets_offer(struct bench *b, uint64_t sender_term, uint64_t index, uint64_t term)
{
    struct buf request = transfer_head(TRANSFER_REBUILD, 0);
    buf_put_varint(&request, index);
    buf_put_varint(&request, sender_term);
    buf_put_varint(&request, index);
    buf_put_varint(&request, term);
    buf_put_varint(&request, 0); /* It has no checkpoint. */
    buf_put_varint(&request, 0);
    b->transfer_type = 0;
    for (int i = 0; i < 10 && !b->transfer_type; i++) {
        receive(b, 2, GROUP_MESSAGE_TRANSFER, request.data, request.size);
        turn(b);
    }
    buf_close(&request);
    return b->transfer_type == TRANSFER_OFFER;
}

static void a_restarted_replica_is_a_source_without_a_leader(void **state)
{
    struct bench *b = *state;
    assert_int_equal(group_change(b->group, GROUP_CHANGE_ADD, 4, b->now_ms), 0);
    acknowledge(b, 2);
    uint64_t term = status(b).term, index = status(b).last_index;
    group_close(b->group);
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, NULL), 0);

    assert_false(gets_offer(b, term, index + 1, term)); /* It lacks the entry. */
    assert_false(gets_offer(b, term, index, term - 1)); /* It has another entry there. */
    assert_false(gets_offer(b, term + 1, index, term)); /* It has missed an election. */
    assert_true(status(b).applied_index < index);
    assert_true(gets_offer(b, term, index, term));
    assert_int_equal(status(b).applied_index, index);
    become_leader(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_damaged_leader_hands_over_to_an_intact_follower),
        TEST(leadership_does_not_move_among_damaged_replicas_without_need),
        TEST(a_blocked_leader_tries_another_damaged_replica),
        TEST(a_requested_handover_avoids_a_damaged_follower),
        TEST(leadership_does_not_return_to_a_draining_node),
        TEST(the_last_intact_replica_is_not_removed),
        TEST(a_closed_replica_is_not_up_to_date),
        TEST(one_follower_at_a_time_may_rebuild),
        TEST(no_permit_without_a_majority_or_an_intact_source),
        TEST(a_restarted_replica_is_a_source_without_a_leader),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
