/* Which member continues a Raft group when too many disks are copies. */
#include "node/runtime/engine/resumption.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/mem.h"
#include "replication/group/forced_term.h"
#include "replication/group/term_leap.h"

enum { NODES = 3, GROUPS = 2, ALL_NODES = 0xe };

struct bench {
    struct statement of[NODES + 1];
    struct statement *all[MEMBERS_MAX];
    struct resumption_step steps[NODES + 1][GROUPS];
};

/* Node 3 has the last copy, and has outdated the others. */
static int set_up(void **state)
{
    struct bench *b = *state = mem_zalloc(sizeof *b);
    for (unsigned node = 1; node <= NODES; node++) {
        struct statement *s = b->all[node] = &b->of[node];
        *s = (struct statement){.state = node == NODES ? STATEMENT_RUNNING : STATEMENT_OUTDATED,
                                .node = (uint8_t)node,
                                .process = 100 + node,
                                .data = 10 + node,
                                .members = {0, 11, 12, 13},
                                .group_count = GROUPS};
        for (unsigned group = 0; group < GROUPS; group++)
            s->groups[group].position = (struct group_position){2, 50 + node, ALL_NODES};
    }
    return 0;
}

static int tear_down(void **state)
{
    mem_free(*state);
    return 0;
}

/* Lets each node decide once, and returns the bitmap of the chosen ones. */
static unsigned run_round(struct bench *b)
{
    unsigned chosen = 0;
    for (unsigned node = 1; node <= NODES; node++)
        if (b->all[node] && resumption_decide(b->all, node, b->steps[node])) chosen |= 1U << node;
    return chosen;
}

static unsigned settle(struct bench *b)
{
    run_round(b);
    return run_round(b);
}

static void the_newest_copy_continues_once_all_have_published_that(void **state)
{
    struct bench *b = *state;
    assert_int_equal(run_round(b), 0);
    assert_int_equal(run_round(b), 1 << 3);
    assert_true(b->steps[3][0].forces && b->steps[3][1].forces);
    b->of[1].groups[1].choice = 999; /* It reaches another process with the same data. */
    assert_false(resumption_decide(b->all, 3, b->steps[3]));
}

static void an_outdated_node_continues_its_newer_log_and_retires_the_rest(void **state)
{
    struct bench *b = *state;
    b->of[1].groups[1].position.term++;
    assert_int_equal(settle(b), 1 << 1 | 1 << 3);
    assert_true(b->steps[1][1].forces);
    assert_false(b->steps[1][0].forces || b->steps[3][1].forces);
    assert_int_equal(b->steps[1][0].floor.index, 53);
    assert_int_equal(b->steps[3][1].floor.term, 0);
}

static void a_witness_continues_nothing(void **state)
{
    struct bench *b = *state;
    b->of[3].is_witness = true;
    assert_int_equal(settle(b), 1 << 2);
}

/* Node 1 has confirmed messages in degraded mode. The operator may still have its current disk. */
static void a_single_copy_does_not_let_a_server_overrule_the_witness(void **state)
{
    struct bench *b = *state;
    b->of[3].is_witness = true;
    b->of[2].state = STATEMENT_RUNNING;
    b->of[2].connected = b->of[3].connected = 1 << 2 | 1 << 3;
    assert_int_equal(settle(b), 0);
}

static void a_server_that_lacks_redundant_entries_of_the_witness_is_a_copy(void **state)
{
    struct bench *b = *state;
    b->of[3].is_witness = b->of[3].groups[0].is_redundant = b->of[3].groups[1].is_redundant = true;
    b->of[2].state = STATEMENT_RUNNING;
    b->of[2].connected = b->of[3].connected = 1 << 2 | 1 << 3;
    b->of[2].groups[0].position = b->of[3].groups[0].position;
    assert_int_equal(settle(b), 1 << 2);
    assert_false(b->steps[2][0].forces);
    b->of[1].groups[1].position = b->of[3].groups[1].position;
    assert_int_equal(settle(b), 1 << 1);
}

static void a_single_copy_continues_if_it_has_served_with_the_witness(void **state)
{
    struct bench *b = *state;
    b->of[3].is_witness = true;
    b->of[2].state = STATEMENT_RUNNING;
    b->of[2].connected = b->of[3].connected = 1 << 2 | 1 << 3;
    b->of[1].groups[1].position.term = b->of[3].groups[1].position.term = 2 + TERM_LEAP;
    b->of[1].groups[1].position.index = b->of[3].groups[1].position.index;
    assert_int_equal(settle(b), 0); /* It lacks entries of the other group, so there may be a better disk. */
    b->of[1].groups[0].position = b->of[3].groups[0].position;
    assert_int_equal(settle(b), 1 << 1);
    assert_true(b->steps[1][1].forces);
}

static void every_member_must_be_present_with_its_own_data(void **state)
{
    struct bench *b = *state;
    b->of[1].data++;
    assert_int_equal(settle(b), 0);
    b->all[1] = NULL;
    assert_int_equal(settle(b), 0);
}

/* Nodes 1 and 2 have started first. Each is ahead of the other in one group. Node 3 has had elections since their copies. */
static void serve_from_the_older_copies(struct bench *b)
{
    for (unsigned node = 1; node <= NODES; node++)
        for (unsigned group = 0; group < GROUPS; group++)
            b->of[node].groups[group].position.term = node == NODES ? 9 : 2 + TERM_LEAP;
    b->of[1].groups[0].position.index = 60;
}

static void a_majority_that_has_served_continues_one_node_after_the_other(void **state)
{
    struct bench *b = *state;
    serve_from_the_older_copies(b);
    assert_int_equal(settle(b), 1 << 1 | 1 << 2);
    assert_true(b->steps[1][0].forces && b->steps[2][1].forces);
    assert_int_equal(b->steps[1][1].floor.term, 2 + TERM_LEAP);
    b->of[1].state = STATEMENT_RUNNING;
    b->of[1].has_resumed = true;
    b->of[1].connected = b->of[3].connected = 1 << 1 | 1 << 3;
    b->of[1].groups[0].position = (struct group_position){forced_term_after(2, 1), 61, 1 << 1};
    b->of[1].groups[1].position = (struct group_position){0};
    assert_int_equal(settle(b), 1 << 2);
    assert_true(b->steps[2][1].forces);
    assert_false(b->steps[2][0].forces);
}

static void a_group_that_the_copies_have_not_served_continues_from_the_latest_one(void **state)
{
    struct bench *b = *state;
    serve_from_the_older_copies(b);
    b->of[1].groups[1].position.term = b->of[2].groups[1].position.term = 2;
    assert_int_equal(settle(b), 1 << 1 | 1 << 3);
    assert_true(b->steps[1][0].forces && b->steps[3][1].forces);
}

static void copies_that_have_served_beside_a_running_node_need_an_operator(void **state)
{
    struct bench *b = *state;
    b->of[3].has_kept_running = true;
    assert_int_equal(settle(b), 1 << 3);
    serve_from_the_older_copies(b);
    assert_int_equal(settle(b), 0);
}

static void a_group_with_a_leader_or_a_damaged_newest_replica_is_left_alone(void **state)
{
    struct bench *b = *state;
    b->of[3].groups[0].is_led = b->of[3].groups[1].is_damaged = true;
    assert_int_equal(settle(b), 0);
}

static void a_single_copy_does_not_continue_even_an_only_replica(void **state)
{
    struct bench *b = *state;
    b->of[2].state = STATEMENT_RUNNING;
    b->of[2].connected = b->of[3].connected = 1 << 2 | 1 << 3;
    b->of[1].groups[1].position = (struct group_position){2, 60, 1 << 1};
    assert_int_equal(settle(b), 0);
    b->of[2].has_resumed = true;
    assert_int_equal(settle(b), 1 << 1);
    b->of[2].connected = 0;
    assert_int_equal(settle(b), 0);
}

/* Node 3 has replaced node 5, which the copies still list, and has received only the meta group. */
static void replace_a_voter(struct bench *b)
{
    for (unsigned node = 1; node < NODES; node++) {
        b->of[node].members[3] = 0;
        b->of[node].members[5] = 15;
        for (unsigned group = 0; group < GROUPS; group++)
            b->of[node].groups[group].position.voters = 1 << 1 | 1 << 2 | 1 << 5;
    }
    b->of[3].removed = 1 << 5;
    b->of[3].groups[1].position = (struct group_position){0};
}

static void a_replaced_voter_is_not_awaited_but_an_unknown_one_is(void **state)
{
    struct bench *b = *state;
    replace_a_voter(b);
    assert_false(resumption_is_forgotten(b->all, 3));
    assert_int_equal(settle(b), 1 << 2 | 1 << 3);
    assert_true(b->steps[2][1].forces && b->steps[3][0].forces);
    b->of[3].removed = 0;
    assert_int_equal(settle(b), 1 << 3);
}

static void a_single_copy_continues_once_all_other_voters_are_replaced(void **state)
{
    struct bench *b = *state;
    replace_a_voter(b);
    b->of[1].state = STATEMENT_RUNNING;
    b->of[1].connected = b->of[3].connected = 1 << 1 | 1 << 3;
    assert_int_equal(settle(b), 0);
    b->of[1].groups[1].position = (struct group_position){0};
    b->of[2].groups[1].position.voters = 1 << 2 | 1 << 4 | 1 << 5;
    b->of[3].removed |= 1 << 4;
    assert_int_equal(settle(b), 1 << 2);
}

static void removals_alone_force_nothing(void **state)
{
    struct bench *b = *state;
    b->of[3].removed = 1 << 5;
    b->of[3].groups[1].position.voters = 1 << 3 | 1 << 5;
    assert_int_equal(settle(b), 1 << 3);
    assert_false(b->steps[3][1].forces);
}

static void a_new_member_without_the_meta_group_yields_to_the_copies(void **state)
{
    struct bench *b = *state;
    replace_a_voter(b);
    b->of[3].groups[0].position = (struct group_position){0};
    assert_int_equal(settle(b), 0);
    assert_true(resumption_is_forgotten(b->all, 3));
    b->of[3].groups[0].is_led = true;
    assert_false(resumption_is_forgotten(b->all, 3));
    b->of[3].groups[0].is_led = false;
    b->of[3].state = STATEMENT_OUTDATED;
    assert_int_equal(settle(b), 1 << 2);
    b->of[3].members[4] = 14; /* It is absent, and may have newer data. */
    assert_false(resumption_is_forgotten(b->all, 3));
    assert_int_equal(settle(b), 0);
}

static void a_new_server_yields_although_the_witness_knows_it(void **state)
{
    struct bench *b = *state;
    replace_a_voter(b);
    b->of[3].groups[0].position = (struct group_position){0};
    b->of[2] = b->of[3];
    b->of[2].node = 2;
    b->of[2].is_witness = true;
    b->of[2].groups[0].position = (struct group_position){2, 99, 1 << 1 | 1 << 2};
    assert_true(resumption_is_forgotten(b->all, 3));
    assert_false(resumption_is_forgotten(b->all, 2));
}

static void only_a_whole_statement_is_decoded(void **state)
{
    struct bench *b = *state;
    struct buf bytes = {0};
    settle(b);
    statement_encode(&b->of[1], &bytes);
    for (size_t size = 0; size <= bytes.size; size++) {
        struct reader r = reader_of(slice_of(bytes.data, size));
        statement_decode(&b->of[1], &r);
        assert_int_equal(r.failed, size < bytes.size);
    }
    assert_true(resumption_decide(b->all, 3, b->steps[3]));
    buf_close(&bytes);
}

#define BENCH_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(the_newest_copy_continues_once_all_have_published_that),
        BENCH_TEST(an_outdated_node_continues_its_newer_log_and_retires_the_rest),
        BENCH_TEST(a_witness_continues_nothing),
        BENCH_TEST(a_single_copy_does_not_let_a_server_overrule_the_witness),
        BENCH_TEST(a_server_that_lacks_redundant_entries_of_the_witness_is_a_copy),
        BENCH_TEST(every_member_must_be_present_with_its_own_data),
        BENCH_TEST(a_majority_that_has_served_continues_one_node_after_the_other),
        BENCH_TEST(a_group_that_the_copies_have_not_served_continues_from_the_latest_one),
        BENCH_TEST(copies_that_have_served_beside_a_running_node_need_an_operator),
        BENCH_TEST(a_group_with_a_leader_or_a_damaged_newest_replica_is_left_alone),
        BENCH_TEST(a_single_copy_does_not_continue_even_an_only_replica),
        BENCH_TEST(a_replaced_voter_is_not_awaited_but_an_unknown_one_is),
        BENCH_TEST(a_single_copy_continues_once_all_other_voters_are_replaced),
        BENCH_TEST(removals_alone_force_nothing),
        BENCH_TEST(a_new_member_without_the_meta_group_yields_to_the_copies),
        BENCH_TEST(a_single_copy_continues_if_it_has_served_with_the_witness),
        BENCH_TEST(a_new_server_yields_although_the_witness_knows_it),
        BENCH_TEST(only_a_whole_statement_is_decoded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
