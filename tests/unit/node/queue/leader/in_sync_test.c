/* Which replicas count as in sync. Node 1 leads, and the tests vary the state of node 3. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/leader/in_sync.h"
#include "replication/group/group.h"

enum { ALL = 1 << 1 | 1 << 2 | 1 << 3, WITHOUT_THIRD = 1 << 1 | 1 << 2, THIRD = 2, START = 100, MANY = 10000 };

struct fixture {
    struct in_sync set;
    struct group_status status;
    uint64_t now_ms;
};

static uint64_t nodes_after(struct fixture *f, uint64_t elapsed_ms, uint64_t commit, uint64_t third_match)
{
    f->now_ms += elapsed_ms;
    f->status.commit_index = f->status.match_index[0] = f->status.match_index[1] = commit;
    f->status.match_index[THIRD] = third_match;
    in_sync_update(&f->set, &f->status, f->now_ms);
    return f->set.nodes;
}

static struct fixture healthy(void)
{
    struct fixture f = {.status = {.leads = true, .leader = 1, .term = 1, .member_count = 3}};
    for (uint8_t i = 0; i < 3; i++) {
        f.status.members[i] = (struct group_member){.node = (uint8_t)(i + 1), .role = GROUP_VOTER};
        f.status.online[i] = true;
    }
    assert_int_equal(nodes_after(&f, 0, START, START), ALL);
    return f;
}

static void a_busy_follower_stays(void **state)
{
    (void)state;
    struct fixture f = healthy();
    for (uint64_t commit = START + MANY; commit < (uint64_t)10 * MANY; commit += MANY)
        assert_int_equal(nodes_after(&f, IN_SYNC_LAG_MS, commit, commit - MANY), ALL);
}

static void a_follower_that_lacks_one_old_entry_leaves_until_it_has_it(void **state)
{
    (void)state;
    struct fixture f = healthy();
    assert_int_equal(nodes_after(&f, IN_SYNC_LAG_MS, START + 1, START), ALL);
    nodes_after(&f, IN_SYNC_LAG_MS, START + 1, START);
    assert_int_equal(nodes_after(&f, 1, START + 1, START), WITHOUT_THIRD);
    assert_int_equal(nodes_after(&f, 1, START + 1, START), WITHOUT_THIRD);
    assert_int_equal(nodes_after(&f, 1, START + 1, START + 1), ALL);
}

static void a_node_that_returns_has_to_catch_up_first(void **state)
{
    (void)state;
    struct fixture f = healthy();
    f.status.online[THIRD] = false;
    assert_int_equal(nodes_after(&f, 1, START, START), WITHOUT_THIRD);
    f.status.online[THIRD] = true;
    assert_int_equal(nodes_after(&f, 1, MANY, START), WITHOUT_THIRD);
    assert_int_equal(nodes_after(&f, 1, MANY, MANY - 1), ALL);
}

static void a_stalled_disk_and_a_witness_do_not_count(void **state)
{
    (void)state;
    struct fixture f = healthy();
    f.status.stalled[THIRD] = true;
    assert_int_equal(nodes_after(&f, 1, START, START), WITHOUT_THIRD);
    f = healthy();
    f.status.witness[THIRD] = true;
    assert_int_equal(nodes_after(&f, 1, START, START), WITHOUT_THIRD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_busy_follower_stays),
        cmocka_unit_test(a_follower_that_lacks_one_old_entry_leaves_until_it_has_it),
        cmocka_unit_test(a_node_that_returns_has_to_catch_up_first),
        cmocka_unit_test(a_stalled_disk_and_a_witness_do_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
