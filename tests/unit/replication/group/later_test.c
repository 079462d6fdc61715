/* Who gets a quiet group's entries at once, and who many of them together a moment later. Counted in messages, not time. */
#include "tests/unit/replication/group/group_bench.h"

/* The second would lead next: in a group of number 0 members stand in their own order. */
enum { NEXT = 2, OTHER = 3, ENTRIES = 8 };

static void lead_in_step(struct bench *b)
{
    b->params.commits_ride = true;
    open_and_lead(b);
    acknowledge(b, NEXT);
    acknowledge(b, OTHER);
    for (unsigned i = 0; i <= GROUP_COMMIT_RIDES_MS; i++) turn(b);
    b->heard[NEXT] = b->heard[OTHER] = (struct heard){0};
}

static void propose(struct bench *b, uint32_t size)
{
    struct blob *chunk = blob_create(size);
    memset(chunk->data, 'x', size);
    assert_int_equal(group_propose(b->group, (struct part){chunk, 0, size}), 0);
    turn(b);
}

/* In the millisecond of the turn that sent it. */
static void answer(struct bench *b, uint8_t from)
{
    say(b, from,
        (struct core_message){
            .type = CORE_APPEND_ENTRIES_RESULT, .term = status(b).term, .last_log_index = status(b).last_index});
}

static void commits_need_one_follower_and_the_other_gets_many_entries_at_once(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    for (unsigned i = 0; i < ENTRIES; i++) {
        propose(b, 100);
        turn(b); /* it is durable here */
        answer(b, NEXT);
        assert_int_equal(status(b).commit_index, status(b).last_index);
    }
    assert_int_equal(b->heard[NEXT].messages, ENTRIES);
    for (unsigned i = 0; i < 10; i++) turn(b);
    assert_int_equal(b->heard[OTHER].entries, ENTRIES);
    assert_in_range(b->heard[OTHER].messages, 1, 2);
    assert_int_equal(b->heard[OTHER].last_commit, status(b).last_index);
}

static void after_a_little_they_go_along_with_those_of_other_groups(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    propose(b, 100);
    turn(b);
    answer(b, NEXT);
    group_send_along(b->group, 1 << OTHER); /* or two busy groups would send each entry by itself */
    assert_int_equal(b->heard[OTHER].entries, 0);
    for (unsigned ms = 0; ms < 3; ms++) turn(b);
    group_send_along(b->group, 1 << NEXT);
    assert_int_equal(b->heard[OTHER].entries, 0);
    group_send_along(b->group, 1 << OTHER);
    assert_int_equal(b->heard[OTHER].entries, 1);
    for (unsigned ms = 0; ms < 10; ms++) turn(b);
    assert_int_equal(b->heard[OTHER].messages, 1);
}

static void a_commit_that_takes_long_gets_help(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    propose(b, 100);
    assert_int_equal(b->heard[OTHER].entries, 0);
    assert_true(group_deadline_ms(b->group) <= b->now_ms + 4);
    for (unsigned ms = 0; ms < 4; ms++) turn(b);
    assert_int_equal(b->heard[OTHER].entries, 1);
    answer(b, OTHER);
    assert_int_equal(status(b).commit_index, status(b).last_index);
}

static void where_disks_are_slow_a_commit_has_more_time(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    for (unsigned i = 0; i < 100; i++) {
        propose(b, 100);
        for (unsigned ms = 0; ms < 4; ms++) turn(b);
        answer(b, NEXT);
    }
    for (unsigned i = 0; i < 10; i++) turn(b);
    uint64_t entries = b->heard[OTHER].entries;
    propose(b, 100);
    for (unsigned ms = 0; ms < 4; ms++) turn(b);
    assert_int_equal(b->heard[OTHER].entries, entries);
}

static void who_is_behind_is_not_counted_on(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    propose(b, 100);
    for (unsigned i = 0; i < 3; i++) turn(b);
    answer(b, OTHER);
    propose(b, 100); /* the next in line has not answered yet */
    assert_int_equal(b->heard[OTHER].entries, 2);
}

static void at_full_load_all_get_entries_at_once(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    propose(b, 64 << 10);
    assert_int_equal(b->heard[NEXT].entries, 1);
    assert_int_equal(b->heard[OTHER].entries, 1);
}

static void where_somebody_waits_for_followers_all_get_entries_at_once(void **state)
{
    struct bench *b = *state;
    lead_in_step(b);
    group_close(b->group);
    b->params.commits_ride = false;
    open_and_lead(b);
    acknowledge(b, NEXT);
    acknowledge(b, OTHER);
    b->heard[OTHER] = (struct heard){0};
    propose(b, 100);
    assert_int_equal(b->heard[OTHER].entries, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(commits_need_one_follower_and_the_other_gets_many_entries_at_once, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(after_a_little_they_go_along_with_those_of_other_groups, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_commit_that_takes_long_gets_help, set_up, tear_down),
        cmocka_unit_test_setup_teardown(where_disks_are_slow_a_commit_has_more_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(who_is_behind_is_not_counted_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(at_full_load_all_get_entries_at_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(where_somebody_waits_for_followers_all_get_entries_at_once, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
