/* What a replica tells others is on its disk: its own entries, those that took the place of others, and its vote. */
#include "tests/unit/replication/group/group_bench.h"

static void open_follower(struct bench *b)
{
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    turn(b);
}

/* The entry behind the first, from the leader of a term. */
static void hear_second_entry(struct bench *b, uint8_t leader, uint64_t term)
{
    struct blob *bytes = blob_copy("12345678", 8);
    struct entry *e = entry_from_blob(ENTRY_BARRIER, 2, term, bytes, 0, bytes->size);
    say_entries(b, leader,
                (struct core_message){
                    .type = CORE_APPEND_ENTRIES, .term = term, .prev_index = 1, .prev_term = 1, .entry_count = 1, .entries = &e});
    entry_unref(e);
    blob_unref(bytes);
}

static void the_write_of_an_entry_that_was_replaced_counts_for_nothing(void **state)
{
    struct bench *b = *state;
    open_follower(b);
    hear_second_entry(b, 2, 2);
    log_flush(b->log);
    hear_second_entry(b, 3, 3);
    assert_int_equal(log_entry_term(b->log, GROUP, 2), 3);
    uint64_t before = log_durable(b->log);
    while (log_durable(b->log) == before) jobs_step(b->jobs);
    group_durable(b->group, b->now_ms);
    assert_int_equal(status(b).durable_index, 1);
    turn(b);
    assert_int_equal(status(b).durable_index, 2);
}

static void a_leader_counts_itself_only_when_its_write_is_done(void **state)
{
    struct bench *b = *state;
    struct blob *chunk = blob_copy("chunk", 5);
    open_and_lead(b);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, chunk->size}), 0);
    group_turn(b->group, b->now_ms, 0);
    uint64_t index = status(b).last_index;
    say(b, 2, (struct core_message){.type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .last_log_index = index});
    group_durable(b->group, b->now_ms);
    assert_int_equal(status(b).commit_index, index - 1);
    turn(b);
    assert_int_equal(status(b).commit_index, index);
}

static void votes_are_asked_for_when_its_own_is_written(void **state)
{
    struct bench *b = *state;
    open_follower(b);
    while (!b->asked) turn(b);
    grant(b, 2); /* the pre-vote */
    group_durable(b->group, b->now_ms);
    assert_false(b->asked);
    turn(b);
    assert_true(b->asked && !b->asked_pre_vote);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_write_of_an_entry_that_was_replaced_counts_for_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_leader_counts_itself_only_when_its_write_is_done, set_up, tear_down),
        cmocka_unit_test_setup_teardown(votes_are_asked_for_when_its_own_is_written, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
