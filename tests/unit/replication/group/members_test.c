/* Which configuration a replica counts majorities by, when one change of members follows the other and leaders die. */
#include "tests/unit/replication/group/group_bench.h"

/* An entry of another leader. */
static struct entry *entry_of(uint8_t type, uint64_t index, uint64_t term, struct slice bytes)
{
    struct blob *blob = blob_copy(bytes.data, bytes.size);
    struct entry *e = entry_from_blob(type, index, term, blob, 0, blob->size);
    blob_unref(blob);
    return e;
}

static void send_one(struct bench *b, uint8_t from, uint64_t term, uint64_t prev_term, struct entry *e, uint64_t commit)
{
    say_entries(b, from,
                (struct core_message){.type = CORE_APPEND_ENTRIES,
                                      .term = term,
                                      .prev_index = e->index - 1,
                                      .prev_term = prev_term,
                                      .commit = commit,
                                      .entry_count = 1,
                                      .entries = &e});
    entry_unref(e);
    turn(b);
}

static void send_members(struct bench *b, uint64_t index, uint64_t prev_term, uint32_t count, uint64_t commit)
{
    static const struct group_member members[] = {
        {1, GROUP_VOTER}, {2, GROUP_VOTER}, {3, GROUP_VOTER}, {4, GROUP_VOTER}, {5, GROUP_VOTER}};
    struct buf conf = {0};
    core_configuration_encode(members, count, &conf);
    send_one(b, 2, 2, prev_term, entry_of(ENTRY_CHANGE, index, 2, buf_slice(&conf)), commit);
    buf_close(&conf);
}

static void restart(struct bench *b)
{
    struct err err;
    turn(b);
    group_close(b->group);
    b->applied = 0;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
}

/* Leader 2 makes a fourth voter and then a fifth. This follower has heard of both, of the first not yet that it is
 * committed; then leader 3, who never had the second, puts something else in its place and dies, too. */
static void two_changes_and_two_dead_leaders(struct bench *b, bool restarts)
{
    struct err err;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    send_members(b, 2, 1, 4, 1);
    send_members(b, 3, 2, 5, 2);
    if (restarts) restart(b);
    send_one(b, 3, 3, 2, entry_of(ENTRY_BARRIER, 3, 3, slice_str("12345678")), 1);
    assert_int_equal(status(b).last_index, 3);
}

/* Peer 2 gives its vote whenever it is asked; nobody else answers. */
static bool leads_with_two_votes(struct bench *b)
{
    for (int i = 0; i < 5000; i++) {
        turn(b);
        if (b->asked) grant(b, 2);
        if (status(b).leader == NODE) return true;
    }
    return false;
}

static void two_of_four_elect_nobody(void **state)
{
    struct bench *b = *state;
    two_changes_and_two_dead_leaders(b, false);
    assert_true(group_counts_as_logged(b->group));
    assert_false(leads_with_two_votes(b));
}

static void two_of_four_elect_nobody_after_a_restart(void **state)
{
    struct bench *b = *state;
    two_changes_and_two_dead_leaders(b, true);
    assert_true(group_counts_as_logged(b->group));
    assert_false(leads_with_two_votes(b));
}

static void by_the_librarys_memory_they_would(void **state)
{
    struct bench *b = *state;
    b->params.faults.repair_off[11] = true;
    two_changes_and_two_dead_leaders(b, false);
    assert_false(group_counts_as_logged(b->group));
    assert_true(leads_with_two_votes(b));
}

static void a_voter_that_has_lost_everything_is_refused(void **state)
{
    struct bench *b = *state;
    struct err err;
    b->params.began = true;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), ERR_CORRUPT);
    assert_non_null(strstr(err.text, "recovery.md")); /* it says what to do */
    b->params.began = false;
    assert_int_equal(group_open(&b->group, &b->params, b->now_ms, &err), 0);
    b->params.began = true;
    restart(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(two_of_four_elect_nobody, set_up, tear_down),
        cmocka_unit_test_setup_teardown(two_of_four_elect_nobody_after_a_restart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(by_the_librarys_memory_they_would, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_voter_that_has_lost_everything_is_refused, set_up, tear_down),
    };
    group_library_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
