/* A replica computes its digest at the index of the round, and asks for a rebuild only if a majority outvotes it. */
#include "base/fiber.h"
#include "replication/group/compare.h"
#include "replication/group/group_internal.h"
#include "tests/unit/replication/group/group_bench.h"

enum { WRONG = 1000, WRONG_TOO = 2000 };

static struct compare_message sent[4]; /* by type, the last one */
static struct compare_counts counts;
static unsigned digest_turns;

static uint64_t digest_slowly(void *self, struct fiber *f)
{
    for (unsigned i = 0; i < digest_turns; i++) fiber_worked(f, GROUP_WORK_PER_TURN);
    return ((struct bench *)self)->applied;
}

static void keep_sent(void *self, uint32_t group, uint8_t to, uint8_t kind, struct slice head, const struct part *parts,
                      uint32_t part_count)
{
    struct compare_message m;
    on_send(self, group, to, kind, head, parts, part_count);
    if (kind != GROUP_MESSAGE_COMPARE) return;
    assert_true(compare_message_decode(head, &m));
    sent[m.type] = m;
}

static void propose(struct bench *b)
{
    struct blob *chunk = blob_copy("\4\0\0\0", 4);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
    turn(b);
    turn(b);
}

static int set_up_leader(void **state)
{
    static struct machine_ops ops;
    set_up(state);
    struct bench *b = *state;
    ops = counting;
    ops.digest_slowly = digest_slowly;
    memset(sent, 0, sizeof sent);
    counts = (struct compare_counts){0};
    digest_turns = 0;
    b->io.send = keep_sent;
    b->params.machine.ops = &ops;
    b->params.compare_counts = &counts;
    b->params.compare_interval_ms = 5000;
    open_and_lead(b);
    propose(b);
    acknowledge(b, 2);
    acknowledge(b, 3);
    return 0;
}

static void receive(struct bench *b, uint8_t from, struct compare_message m)
{
    struct buf bytes = {0};
    compare_message_encode(&m, &bytes);
    struct blob *blob = blob_copy(bytes.data, bytes.size);
    group_receive(b->group, from, GROUP_MESSAGE_COMPARE, blob, 0, blob->size, b->now_ms);
    blob_unref(blob);
    buf_close(&bytes);
}

static void peer_says(struct bench *b, uint8_t from, uint64_t digest)
{
    struct compare_message m = sent[COMPARE_DIGEST];
    m.digest = digest;
    receive(b, from, m);
}

static void begin_round(struct bench *b)
{
    b->now_ms += 300;
    acknowledge(b, 2);
    group_compare(b->group, b->now_ms);
    turn(b);
    assert_int_equal(sent[COMPARE_DIGEST].serial, sent[COMPARE_BEGIN].serial);
}

static void an_idle_group_compares_without_a_new_entry(void **state)
{
    struct bench *b = *state;
    uint64_t last = status(b).last_index;
    begin_round(b);
    assert_int_equal(sent[COMPARE_DIGEST].index, last);
    peer_says(b, 2, b->applied);
    assert_true(group_is_comparing(b->group, b->now_ms));
    peer_says(b, 3, b->applied);
    assert_false(group_is_comparing(b->group, b->now_ms));
    assert_int_equal(status(b).last_index, last);
    assert_int_equal(counts.rounds, 1);
    assert_int_equal(counts.mismatches, 0);
}

static void later_entries_wait_for_the_digest(void **state)
{
    struct bench *b = *state;
    digest_turns = 20;
    propose(b);
    uint64_t index = status(b).last_index;
    group_compare(b->group, b->now_ms);
    propose(b);
    assert_int_equal(sent[COMPARE_BEGIN].index, index);
    acknowledge(b, 2);
    assert_int_equal(status(b).commit_index, index + 1);
    assert_int_equal(b->applied, index);
    for (unsigned i = 0; i < digest_turns; i++) turn(b);
    assert_int_equal(sent[COMPARE_DIGEST].digest, index);
    assert_int_equal(b->applied, index + 1);
}

static void a_replica_may_close_during_its_digest(void **state)
{
    struct bench *b = *state;
    digest_turns = 20;
    group_compare(b->group, b->now_ms);
    turn(b);
    assert_non_null(b->group->compare.fiber);
}

static void a_replica_of_the_majority_only_reports(void **state)
{
    struct bench *b = *state;
    begin_round(b);
    peer_says(b, 2, WRONG);
    peer_says(b, 3, b->applied);
    assert_int_equal(counts.mismatches, 1);
    assert_false(group_state_differs(b->group));
    assert_false(damage_is_here(b->group));
}

static void without_a_majority_nobody_is_blamed(void **state)
{
    struct bench *b = *state;
    begin_round(b);
    peer_says(b, 2, WRONG);
    peer_says(b, 2, WRONG);
    peer_says(b, 9, WRONG); /* It is no member. */
    peer_says(b, 3, WRONG_TOO);
    assert_true(group_state_differs(b->group));
    assert_false(damage_is_here(b->group));
    begin_round(b);
    peer_says(b, 3, b->applied);
    assert_false(group_state_differs(b->group));
}

static void an_outvoted_leader_hands_over(void **state)
{
    struct bench *b = *state;
    begin_round(b);
    peer_says(b, 2, WRONG);
    peer_says(b, 3, WRONG);
    turn(b);
    assert_true(group_state_differs(b->group));
    assert_int_not_equal(b->handed_to, 0);
}

static void digests_of_other_rounds_and_versions_are_ignored(void **state)
{
    struct bench *b = *state;
    begin_round(b);
    struct compare_message old = sent[COMPARE_DIGEST];
    begin_round(b);
    struct compare_message foreign = sent[COMPARE_DIGEST];
    old.digest = foreign.digest = WRONG;
    foreign.build++;
    for (uint8_t peer = 2; peer <= 3; peer++) {
        receive(b, peer, old);
        receive(b, peer, foreign);
    }
    assert_int_equal(counts.rounds, 0);
    assert_false(group_state_differs(b->group));
    assert_false(group_is_comparing(b->group, b->now_ms));
}

static void a_replica_that_is_past_the_index_takes_no_part(void **state)
{
    struct bench *b = *state;
    receive(b, 2, (struct compare_message){.type = COMPARE_BEGIN, .term = 1, .serial = 1, .index = b->applied - 1});
    propose(b);
    acknowledge(b, 2);
    assert_int_equal(b->applied, status(b).last_index);
    assert_int_equal(sent[COMPARE_DIGEST].type, 0);
}

static void a_leader_begins_one_round_in_each_interval(void **state)
{
    struct bench *b = *state;
    for (uint64_t end_ms = b->now_ms + 4 * b->params.compare_interval_ms; b->now_ms < end_ms; b->now_ms += 50) {
        acknowledge(b, 2);
        group_compare_when_due(b->group, b->now_ms);
    }
    assert_in_range(sent[COMPARE_BEGIN].serial, 3, 4);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_leader, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_idle_group_compares_without_a_new_entry),
        TEST(later_entries_wait_for_the_digest),
        TEST(a_replica_may_close_during_its_digest),
        TEST(a_replica_of_the_majority_only_reports),
        TEST(without_a_majority_nobody_is_blamed),
        TEST(an_outvoted_leader_hands_over),
        TEST(digests_of_other_rounds_and_versions_are_ignored),
        TEST(a_replica_that_is_past_the_index_takes_no_part),
        TEST(a_leader_begins_one_round_in_each_interval),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
