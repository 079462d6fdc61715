/* Which disks the members accept. */
#include "replication/link/tokens_internal.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/mem.h"

struct server {
    uint8_t node, data_id;
    struct buf file;
    uint64_t wal_end;
    struct tokens *t;
};

struct bench {
    struct server a, b, c, copy, other_copy;
    struct random random;
};

static void save(struct server *s)
{
    struct buf bytes = {0};
    if (!tokens_begin_save(s->t, &bytes)) return;
    buf_close(&s->file);
    s->file = bytes;
    tokens_end_save(s->t, true);
}

/* As in the product, the WAL's positions leap at a start. */
static void restart(struct bench *b, struct server *s)
{
    tokens_destroy(s->t);
    s->t = tokens_create(slice_of(&s->data_id, 1), random_u64(&b->random));
    if (s->file.size) assert_true(tokens_load(s->t, buf_slice(&s->file)));
    tokens_seal(s->t, 1, 0, &s->wal_end);
    save(s);
    s->wal_end += 1000000;
}

static void start_copy(struct bench *b, struct server *copy, const struct server *of)
{
    *copy = (struct server){.node = of->node, .data_id = of->data_id, .wal_end = of->wal_end};
    if (of->file.size) buf_put_slice(&copy->file, buf_slice(&of->file));
    restart(b, copy);
}

/* Returns the dialler's verdict. */
static enum token_verdict dial(struct server *from, struct server *to)
{
    struct buf offers[3] = {0};
    uint64_t process = 0;
    tokens_offer(to->t, from->node, (struct slice){0}, &offers[0]);
    tokens_offer(from->t, to->node, buf_slice(&offers[0]), &offers[1]);
    bool is_accepted = tokens_judge(to->t, from->node, buf_slice(&offers[1]), false, &process) == TOKEN_ACCEPTED;
    tokens_offer(to->t, from->node, buf_slice(&offers[1]), &offers[2]);
    enum token_verdict verdict = tokens_judge(from->t, to->node, buf_slice(&offers[2]), true, &process);
    assert_int_equal(is_accepted, verdict == TOKEN_ACCEPTED);
    for (unsigned i = 0; i < 3; i++) buf_close(&offers[i]);
    return verdict;
}

static void report(struct server *from, struct server *to)
{
    struct buf bytes = {0};
    tokens_report(from->t, to->node, 0, from->wal_end, true, &bytes);
    tokens_take_report(to->t, from->node, buf_slice(&bytes));
    buf_close(&bytes);
    save(to);
}

static void meet(struct server *x, struct server *y)
{
    assert_int_equal(dial(x, y), TOKEN_ACCEPTED);
    save(x);
    report(x, y);
    report(y, x);
}

static void hang_up(struct server *x, struct server *y)
{
    tokens_disconnect(x->t, y->node, y->t->process);
    tokens_disconnect(y->t, x->node, x->t->process);
}

/* `a` and `b` are connected, and `c` has met nobody. */
static int set_up(void **state)
{
    struct bench *b = *state = mem_zalloc(sizeof *b);
    struct server *servers[] = {&b->a, &b->b, &b->c};
    for (uint8_t i = 0; i < 3; i++) {
        servers[i]->node = servers[i]->data_id = i + 1;
        restart(b, servers[i]);
    }
    meet(&b->a, &b->b);
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    struct server *servers[] = {&b->a, &b->b, &b->c, &b->copy, &b->other_copy};
    for (unsigned i = 0; i < 5; i++) {
        tokens_destroy(servers[i]->t);
        buf_close(&servers[i]->file);
    }
    mem_free(b);
    return 0;
}

static void copy_a_and_write_one_byte(struct bench *b)
{
    start_copy(b, &b->copy, &b->a);
    b->a.wal_end++;
    report(&b->a, &b->b);
    hang_up(&b->a, &b->b);
}

static void a_copy_of_a_running_node_stays_outdated_however_often_anybody_restarts(void **state)
{
    struct bench *b = *state;
    copy_a_and_write_one_byte(b);
    for (unsigned i = 0; i < 2 * TOKENS_KEPT; i++) {
        restart(b, &b->copy);
        restart(b, &b->b);
        assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_OUTDATED);
    }
    assert_true(tokens_are_outdated(b->copy.t));
    assert_int_equal(dial(&b->copy, &b->c), TOKEN_SELF_OUTDATED);
    meet(&b->a, &b->b);
}

static void a_copy_from_before_the_first_token_is_outdated(void **state)
{
    struct bench *b = *state;
    start_copy(b, &b->copy, &b->c);
    meet(&b->c, &b->b);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_OUTDATED);
}

static void a_node_that_was_away_learns_marks_from_the_others(void **state)
{
    struct bench *b = *state;
    copy_a_and_write_one_byte(b);
    meet(&b->b, &b->c);
    restart(b, &b->c);
    assert_int_equal(dial(&b->copy, &b->c), TOKEN_SELF_OUTDATED);
    meet(&b->a, &b->c);
}

static void a_deceived_node_does_not_convince_the_others(void **state)
{
    struct bench *b = *state;
    copy_a_and_write_one_byte(b);
    meet(&b->copy, &b->c);
    meet(&b->c, &b->b);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_OUTDATED);
}

static void a_clone_of_an_idle_member_becomes_outdated(void **state)
{
    struct bench *b = *state;
    start_copy(b, &b->copy, &b->a);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_DUPLICATE);
    report(&b->b, &b->a);
    report(&b->a, &b->b);
    hang_up(&b->a, &b->b);
    restart(b, &b->a);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_OUTDATED);
    meet(&b->a, &b->b);
}

static void a_restart_only_waits_for_its_dead_connection(void **state)
{
    struct bench *b = *state;
    uint64_t dead = b->a.t->process;
    restart(b, &b->a);
    assert_int_equal(dial(&b->a, &b->b), TOKEN_SELF_DUPLICATE);
    tokens_disconnect(b->b.t, b->a.node, dead);
    meet(&b->a, &b->b);
}

/* The bits of `steps` say whether the write reaches the disk, whether it ends, and whether a report follows. */
static void no_crash_or_failed_write_locks_an_honest_node_out(void **state)
{
    struct bench *b = *state;
    meet(&b->a, &b->c);
    hang_up(&b->a, &b->c);
    for (unsigned i = 0; i < 4 * TOKENS_KEPT; i++) {
        uint64_t steps = random_u64(&b->random);
        struct buf bytes = {0};
        hang_up(&b->a, &b->b);
        restart(b, &b->a);
        assert_int_equal(dial(&b->a, &b->b), TOKEN_ACCEPTED);
        assert_true(tokens_begin_save(b->a.t, &bytes));
        buf_close(steps & 1 ? &b->a.file : &bytes);
        if (steps & 1) b->a.file = bytes;
        if (steps & 2) tokens_end_save(b->a.t, steps & 1);
        if (steps & 4) report(&b->a, &b->b);
    }
    assert_int_equal(b->a.t->count, TOKENS_KEPT);
    assert_int_equal(dial(&b->a, &b->c), TOKEN_ACCEPTED);
}

static void a_copy_of_the_cluster_cannot_stop_the_original(void **state)
{
    struct bench *b = *state;
    start_copy(b, &b->copy, &b->a);
    start_copy(b, &b->other_copy, &b->b);
    meet(&b->copy, &b->other_copy);
    restart(b, &b->a);
    restart(b, &b->b);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_PEER_OUTDATED);
    meet(&b->a, &b->b);
    assert_int_equal(dial(&b->b, &b->copy), TOKEN_DIVERGED);
    assert_false(tokens_are_outdated(b->b.t));
    assert_false(tokens_are_outdated(b->copy.t));
}

static void a_forced_copy_continues_but_is_not_accepted(void **state)
{
    struct bench *b = *state;
    copy_a_and_write_one_byte(b);
    tokens_overrule_peers(b->copy.t);
    save(&b->copy);
    restart(b, &b->copy);
    assert_int_equal(dial(&b->copy, &b->b), TOKEN_SELF_OUTDATED);
    assert_false(tokens_are_outdated(b->copy.t));
}

static void a_new_holder_of_the_id_owes_nothing(void **state)
{
    struct bench *b = *state;
    b->c.node = b->a.node;
    meet(&b->c, &b->b);
}

static void a_copy_of_a_forced_node_yields_to_a_later_member(void **state)
{
    struct bench *b = *state;
    restart(b, &b->a);
    tokens_overrule_peers(b->a.t);
    save(&b->a);
    start_copy(b, &b->copy, &b->a);
    restart(b, &b->a);
    meet(&b->a, &b->c);
    assert_int_equal(dial(&b->copy, &b->c), TOKEN_SELF_OUTDATED);
    assert_true(tokens_are_outdated(b->copy.t));
}

/* `b` and `c` have seen a token that the copy of `a` lacks. Then the copy and `b` are forced. */
static void force_two_survivors(struct bench *b)
{
    start_copy(b, &b->copy, &b->a);
    hang_up(&b->a, &b->b);
    restart(b, &b->a);
    meet(&b->a, &b->b);
    meet(&b->a, &b->c);
    restart(b, &b->b);
    restart(b, &b->c);
    tokens_overrule_peers(b->copy.t);
    tokens_overrule_peers(b->b.t);
}

static void forced_survivors_accept_each_other_and_convince_the_rest(void **state)
{
    struct bench *b = *state;
    force_two_survivors(b);
    meet(&b->copy, &b->b);
    assert_int_equal(dial(&b->copy, &b->c), TOKEN_SELF_OUTDATED);
    meet(&b->b, &b->c);
    meet(&b->copy, &b->c);
    assert_int_equal(dial(&b->a, &b->b), TOKEN_SELF_OUTDATED);
    assert_int_equal(dial(&b->a, &b->c), TOKEN_SELF_OUTDATED);
}

static void a_mark_from_before_the_recovery_does_not_come_back(void **state)
{
    struct bench *b = *state;
    force_two_survivors(b);
    meet(&b->b, &b->copy);
    hang_up(&b->b, &b->copy);
    meet(&b->b, &b->c);
    restart(b, &b->copy);
    meet(&b->copy, &b->b);
}

static void all_damage_to_the_file_is_noticed(void **state)
{
    struct buf *file = &((struct bench *)*state)->a.file;
    for (size_t at = 0; at < file->size; at++) {
        assert_false(tokens_are_intact(slice_of(file->data, at)));
        file->data[at] ^= 1;
        assert_false(tokens_are_intact(buf_slice(file)));
        file->data[at] ^= 1;
    }
    assert_true(tokens_are_intact(buf_slice(file)));
}

static void a_copy_after_a_restart_of_all_nodes_is_a_rollback(void **state)
{
    struct bench *b = *state;
    copy_a_and_write_one_byte(b);
    restart(b, &b->b);
    tokens_set_members(b->b.t, 1 << 1 | 1 << 3);
    assert_int_equal(dial(&b->b, &b->copy), TOKEN_PEER_OUTDATED);
    save(&b->b);
    restart(b, &b->b);
    meet(&b->b, &b->c);
    tokens_set_members(b->c.t, 1 << 1 | 1 << 2);
    for (int second = 0; second < 2; second++) tokens_note_leaders(b->c.t, true);
    assert_true(tokens_suspect_rollback(b->c.t));
    tokens_set_members(b->c.t, 1 << 2);
    for (int second = 0; second < 2; second++) tokens_note_leaders(b->c.t, true);
    report(&b->c, &b->b);
    restart(b, &b->b);
    assert_false(tokens_suspect_rollback(b->b.t));
}

static void a_copy_in_a_running_cluster_is_no_rollback(void **state)
{
    struct bench *b = *state;
    for (int second = 0; second < 2; second++) tokens_note_leaders(b->c.t, true);
    copy_a_and_write_one_byte(b);
    restart(b, &b->b);
    tokens_set_members(b->b.t, 1 << 1 | 1 << 3);
    assert_int_equal(dial(&b->b, &b->copy), TOKEN_PEER_OUTDATED);
    meet(&b->b, &b->c);
    assert_false(tokens_suspect_rollback(b->b.t) || tokens_suspect_rollback(b->c.t));
}

static void a_witness_remembers_which_groups_are_redundant(void **state)
{
    struct bench *b = *state;
    tokens_set_redundant(b->c.t, 9, true);
    tokens_set_redundant(b->c.t, 10, true);
    tokens_set_redundant(b->c.t, 10, false);
    save(&b->c);
    restart(b, &b->c);
    for (uint32_t group = 0; group < TOKEN_GROUPS_MAX; group++)
        assert_int_equal(tokens_is_redundant(b->c.t, group), group == 9);
}

static void only_a_forced_copy_is_readmitted(void **state)
{
    struct bench *b = *state;
    start_copy(b, &b->copy, &b->a);
    b->a.wal_end++;
    report(&b->a, &b->b);
    hang_up(&b->a, &b->b);
    tokens_readmit(b->b.t, b->a.node);
    assert_int_equal(dial(&b->b, &b->copy), TOKEN_PEER_OUTDATED);
    tokens_overrule_peers(b->copy.t);
    meet(&b->copy, &b->b);
    assert_int_equal(b->b.t->readmitted, 0);
}

#define BENCH_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_copy_of_a_running_node_stays_outdated_however_often_anybody_restarts),
        BENCH_TEST(a_copy_from_before_the_first_token_is_outdated),
        BENCH_TEST(a_node_that_was_away_learns_marks_from_the_others),
        BENCH_TEST(a_deceived_node_does_not_convince_the_others),
        BENCH_TEST(a_clone_of_an_idle_member_becomes_outdated),
        BENCH_TEST(a_restart_only_waits_for_its_dead_connection),
        BENCH_TEST(no_crash_or_failed_write_locks_an_honest_node_out),
        BENCH_TEST(a_copy_of_the_cluster_cannot_stop_the_original),
        BENCH_TEST(a_forced_copy_continues_but_is_not_accepted),
        BENCH_TEST(a_new_holder_of_the_id_owes_nothing),
        BENCH_TEST(a_copy_of_a_forced_node_yields_to_a_later_member),
        BENCH_TEST(forced_survivors_accept_each_other_and_convince_the_rest),
        BENCH_TEST(a_mark_from_before_the_recovery_does_not_come_back),
        BENCH_TEST(a_copy_after_a_restart_of_all_nodes_is_a_rollback),
        BENCH_TEST(a_copy_in_a_running_cluster_is_no_rollback),
        BENCH_TEST(a_witness_remembers_which_groups_are_redundant),
        BENCH_TEST(only_a_forced_copy_is_readmitted),
        BENCH_TEST(all_damage_to_the_file_is_noticed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
