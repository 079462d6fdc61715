/* Half messages: kept until their transaction is over, which it is once. */
#include "node/queue/machine/held/half.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/topology_sync.h"
#include "tests/unit/node/queue/machine/accounting.h"

/* What one message says; the rest is as in most of these tests. */
struct wish {
    uint8_t verb, realm;
    const char *id, *user, *body;
    const char *check_queue, *dead_letter_exchange;
    uint32_t checks;
    bool tell;
    const char *vhost;
};

static struct slice name(const char *text)
{
    return text ? slice_str(text) : (struct slice){0};
}

static void say(struct bench *b, struct wish w)
{
    struct buf stores = {0};
    struct content content = {.exchange = slice_str("x"),
                              .routing_key = slice_str("key"),
                              .properties = slice_of("\0\0", 2),
                              .body = slice_str(w.body ? w.body : "")};
    enqueue_store_put(&stores, &(struct enqueue_store){ENQUEUE_STORE_HALF, w.realm, slice_str("")});
    struct enqueue_marks marks = {.vhost = slice_str(w.vhost ? w.vhost : "/"),
                                  .store_count = 1,
                                  .stores = buf_slice(&stores),
                                  .half = {.verb = w.verb,
                                           .tell = w.tell,
                                           .user = slice_str(w.user ? w.user : "shop"),
                                           .id = slice_str(w.id),
                                           .check_queue = name(w.check_queue),
                                           .dead_letter_exchange = name(w.dead_letter_exchange),
                                           .check_after_ms = 100,
                                           .checks = w.checks}};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, NULL, 0, &marks, &content);
    end(b, 0);
    buf_close(&stores);
}

static void keep(struct bench *b, const char *id, const char *body)
{
    say(b, (struct wish){.verb = HALF_KEEP, .id = id, .body = body, .check_queue = "check", .checks = 2});
}

static void finish(struct bench *b, uint8_t verb, const char *id)
{
    say(b, (struct wish){.verb = verb, .id = id});
}

static uint64_t deadline(struct bench *b)
{
    return b->machine.ops->deadline_ms(b->machine.self);
}

static void a_commit_sends_it_on_once(void **state)
{
    struct bench *b = *state;
    keep(b, "t", "m");
    hears(b, "");
    assert_int_equal(queue_machine_halves(b->queues), 1);
    finish(b, HALF_COMMIT, "t");
    hears(b, "dead 1 q0 committed m");
    struct reader r = reader_of(b->effects.items[0].text);
    assert_true(slice_is(reader_counted(&r), "/"));
    assert_true(slice_is(reader_counted(&r), "x"));
    finish(b, HALF_COMMIT, "t");
    hears(b, "");
    finish(b, HALF_ROLLBACK, "t");
    hears(b, "0:refused 4");
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

static void a_rollback_stays_one_and_leaves_nothing(void **state)
{
    struct bench *b = *state;
    keep(b, "t", "m");
    finish(b, HALF_ROLLBACK, "t");
    finish(b, HALF_ROLLBACK, "t");
    hears(b, "");
    finish(b, HALF_COMMIT, "t");
    hears(b, "0:refused 4");
    keep(b, "t", "m");
    hears(b, "0:refused 5");
    assert_true(deadline(b) == UINT64_MAX);
}

static void an_id_belongs_to_its_user_and_to_one_message(void **state)
{
    struct bench *b = *state;
    keep(b, "t", "m");
    keep(b, "t", "m");
    hears(b, "");
    keep(b, "t", "another");
    hears(b, "0:refused 3");
    say(b, (struct wish){.verb = HALF_COMMIT, .id = "t", .user = "thief"});
    hears(b, "0:refused 4");
    say(b, (struct wish){.verb = HALF_KEEP, .id = "t", .user = "guest", .body = "mine"});
    hears(b, "");
    assert_int_equal(queue_machine_halves(b->queues), 2);
}

static void who_says_nothing_is_asked_and_then_given_up(void **state)
{
    struct bench *b = *state;
    keep(b, "t", "m");
    pass(b, 99);
    hears(b, "");
    pass(b, 1);
    hears(b, "dead 1 q0 question m");
    assert_int_equal(b->effects.items[0].pending.details, half_question(1, 100));
    finish(b, HALF_WAIT, "t");
    pass(b, 100);
    hears(b, "dead 2 q0 question m");
    assert_int_equal(b->effects.items[0].pending.details, half_question(2, 100));
    pass(b, 100);
    hears(b, "");
    assert_int_equal(queue_machine_halves(b->queues), 0);
    finish(b, HALF_COMMIT, "t");
    hears(b, "0:refused 3");
    say(b, (struct wish){.verb = HALF_KEEP, .id = "d", .body = "n", .dead_letter_exchange = "dead"});
    pass(b, 100);
    hears(b, "dead 3 q0 given-up n");
}

/* A new leader suspends the group in the same way. */
static void the_last_check_is_repeated_after_a_suspension(void **state)
{
    struct bench *b = *state;
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .repair = true});
    end_system(b);
    keep(b, "t", "m");
    pass(b, 100);
    pass(b, 100);
    pass(b, 50);
    command_sync_encode(begin_system(b), &(struct command_sync){.suspend = true});
    end_system(b);
    restart(b);
    pass(b, 50);
    assert_int_equal(b->effects.count, 1);
    assert_int_equal(b->effects.items[0].pending.details, half_question(2, 100));
    pass(b, 99);
    assert_int_equal(queue_machine_halves(b->queues), 1);
    pass(b, 1);
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

static void the_last_check_is_repeated_after_a_wait(void **state)
{
    struct bench *b = *state;
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .repair = true});
    end_system(b);
    keep(b, "t", "m");
    pass(b, 100);
    pass(b, 100);
    finish(b, HALF_WAIT, "t");
    pass(b, 100);
    assert_int_equal(b->effects.count, 1);
    assert_int_equal(b->effects.items[0].pending.details, half_question(2, 100));
    pass(b, 100);
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

static void keep_many(struct bench *b, const char *vhost, unsigned count)
{
    char id[16];
    for (unsigned i = 0; i < count; i++) {
        snprintf(id, sizeof id, "%u", i);
        say(b, (struct wish){.verb = HALF_KEEP, .id = id, .vhost = vhost});
    }
}

static void the_leak_of_one_vhost_refuses_no_other(void **state)
{
    enum { BOUND = HALVES_ASSURED + 10 };
    struct bench *b = *state;
    b->unchecked = true;
    limit_owner(b, 1, state_key_of_vhost(STATE_HALVES, slice_str("leaky")));
    restart(b);
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.half_open = BOUND});
    keep_many(b, "leaky", BOUND);
    assert_int_equal(queue_machine_halves(b->queues), HALVES_ASSURED);
    keep_many(b, "other", BOUND + 1);
    assert_int_equal(queue_machine_halves(b->queues), HALVES_ASSURED + BOUND);
    close_port(b, 1);
    keep_many(b, "leaky", BOUND);
    assert_int_equal(queue_machine_halves(b->queues), 2 * BOUND);
}

static void checks_that_cannot_be_delivered_are_bounded(void **state)
{
    struct bench *b = *state;
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.half_open = 1});
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .repair = true});
    end_system(b);
    keep(b, "t", "m");
    pass(b, 100);
    assert_int_equal(b->effects.count, 1);
    for (int i = 0; i < 10; i++) {
        pass(b, 100);
        assert_int_equal(b->effects.count, 0);
    }
    restart(b);
    assert_int_equal(queue_machine_halves(b->queues), 1);
}

static void its_sender_may_hear_what_became_of_it(void **state)
{
    struct bench *b = *state;
    keep(b, "t", "m");
    say(b, (struct wish){.verb = HALF_ROLLBACK, .id = "t", .tell = true, .body = "?"});
    hears(b, "dead 1 q0 outcome ?");
    assert_int_equal(b->effects.items[0].pending.details, HALF_ROLLED_BACK);
    say(b, (struct wish){.verb = HALF_COMMIT, .id = "unheard of", .tell = true, .body = "?"});
    hears(b, "dead 2 q0 outcome ?; 0:refused 3");
    assert_int_equal(b->effects.items[0].pending.details, HALF_UNKNOWN);
}

static void all_of_it_outlives_a_restart(void **state)
{
    struct bench *b = *state;
    keep(b, "over", "o");
    finish(b, HALF_ROLLBACK, "over");
    keep(b, "late", "l");
    pass(b, 50);
    keep(b, "t", "m");
    pass(b, 50);
    hears(b, "dead 1 q0 question l");
    dead_lettered(b, 1, 1);
    uint64_t digest = b->machine.ops->digest(b->machine.self);
    restart(b);
    assert_int_equal(b->machine.ops->digest(b->machine.self), digest);
    assert_int_equal(queue_machine_halves(b->queues), 2);
    pass(b, 50);
    hears(b, "dead 2 q0 question m");
    finish(b, HALF_COMMIT, "over");
    hears(b, "0:refused 5");
    finish(b, HALF_COMMIT, "late");
    hears(b, "dead 3 q0 committed l");
    finish(b, HALF_COMMIT, "t");
    hears(b, "dead 4 q0 committed m");
    dead_lettered(b, 2, 4);
    restart(b);
    assert_int_equal(store_live_bytes(b->store), 0);
}

static void a_committed_one_that_was_refused_is_tried_again(void **state)
{
    struct bench *b = *state;
    uint8_t target[8] = {7};
    keep(b, "t", "m");
    finish(b, HALF_COMMIT, "t");
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_dead_letter_again_encode(
        &b->writer, &(struct command_dead_letter_again){.number = 1, .after_ms = 10, .targets = slice_of(target, 8)});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    restart(b);
    pass(b, 10);
    hears(b, "dead 2 q0 committed m");
    struct reader r = reader_of(b->effects.items[0].text);
    reader_counted(&r);
    assert_true(slice_is(reader_counted(&r), "x"));
    assert_int_equal(reader_le64(&r), 7);
    restart(b);
    dead_lettered(b, 2, 2);
}

static void it_may_end_while_a_checkpoint_is_written(void **state)
{
    struct bench *b = *state;
    for (int fail = 0; fail < 2; fail++) {
        keep(b, fail ? "c" : "a", "a");
        keep(b, fail ? "d" : "b", "b");
        checkpoint_begin(b);
        finish(b, HALF_COMMIT, fail ? "c" : "a");
        finish(b, HALF_ROLLBACK, fail ? "d" : "b");
        disk_fill(b->disk, fail);
        checkpoint_end(b);
        disk_fill(b->disk, false);
        assert_int_equal(b->checkpoint_failed, fail);
        effects_clear(&b->effects);
        queue_machine_dead_letters(b->queues, 0, 10, &b->effects);
        hears(b, fail ? "dead 2 q0 committed a" : "dead 1 q0 committed a");
        dead_lettered(b, 1, 2);
    }
}

/* The group's memory has an end: the oldest outcomes go first. */
static void outcomes_are_remembered_up_to_a_bound(void **state)
{
    struct bench *b = *state;
    char id[16];
    for (unsigned i = 0; i <= HALF_SETTLED_MAX; i++) {
        snprintf(id, sizeof id, "%u", i);
        keep(b, id, "m");
        finish(b, HALF_ROLLBACK, id);
    }
    finish(b, HALF_ROLLBACK, "1");
    hears(b, "");
    say(b, (struct wish){.verb = HALF_ROLLBACK, .id = "0", .tell = true});
    assert_int_equal(b->effects.items[0].pending.details, HALF_UNKNOWN);
}

/* Returns the number of the status check that the next interval brings. */
static uint64_t next_check(struct bench *b)
{
    pass(b, 100);
    assert_int_equal(b->effects.count, 1);
    assert_int_equal(b->effects.items[0].code, PENDING_STATUS_CHECK);
    return b->effects.items[0].number;
}

static void report_delivery(struct bench *b, uint64_t number)
{
    command_delivered_encode(begin_system(b), number);
    end_system(b);
}

static void only_delivered_checks_count(void **state)
{
    struct bench *b = *state;
    reach_version_1(b);
    keep(b, "t", "m");
    for (int i = 0; i < 10; i++) next_check(b);
    uint64_t first = next_check(b);
    report_delivery(b, first);
    next_check(b);
    report_delivery(b, first);
    uint64_t last = next_check(b);
    restart(b);
    pass(b, 99);
    report_delivery(b, last);
    pass(b, 99);
    assert_int_equal(queue_machine_halves(b->queues), 1);
    pass(b, 1);
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

static void a_wait_that_overtakes_the_last_report_brings_another_check(void **state)
{
    struct bench *b = *state;
    reach_version_1(b);
    keep(b, "t", "m");
    report_delivery(b, next_check(b));
    uint64_t last = next_check(b);
    finish(b, HALF_WAIT, "t");
    report_delivery(b, last);
    last = next_check(b);
    finish(b, HALF_COMMIT, "t");
    report_delivery(b, last);
    assert_int_equal(removed_in_group(b, REMOVED_ROLLED_BACK), 0);
}

static void a_namesake_ends_only_transactions_without_a_realm(void **state)
{
    struct bench *b = *state;
    say(b, (struct wish){.verb = HALF_KEEP, .id = "t", .realm = 1});
    say(b, (struct wish){.verb = HALF_ROLLBACK, .id = "t", .realm = 2});
    hears(b, "0:refused 2");
    keep(b, "old", "m");
    say(b, (struct wish){.verb = HALF_KEEP, .id = "old", .body = "m", .realm = 2});
    assert_int_equal(queue_machine_halves(b->queues), 2);
    say(b, (struct wish){.verb = HALF_ROLLBACK, .id = "old", .realm = 2});
    finish(b, HALF_ROLLBACK, "t"); /* through a node that has not seen the new feature level yet */
    hears(b, "");
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

static uint64_t outcome_of(struct bench *b, const char *id)
{
    say(b, (struct wish){.verb = HALF_WAIT, .id = id, .tell = true});
    return b->effects.items[0].pending.details;
}

static void older_outcomes_move_to_disk_and_keep_their_bound(void **state)
{
    enum { KEPT = 100, RESIDENT = 8 };
    struct bench *b = *state;
    char id[16];
    reach_version_1(b);
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.half_outcomes = KEPT, .resident_keys = RESIDENT});
    for (unsigned i = 0; i <= KEPT; i++) {
        if (i == KEPT / 2) machine_upgrade(b->queues, MACHINE_VERSION_1_1);
        snprintf(id, sizeof id, "%u", i);
        keep(b, id, "m");
        finish(b, i == 2 ? HALF_COMMIT : HALF_ROLLBACK, id);
    }
    restart(b);
    assert_in_range(recall_count(&outcomes_key_set(b->queues)->resident), 1, RESIDENT);
    assert_int_equal(outcome_of(b, "0"), HALF_UNKNOWN);
    assert_int_equal(outcome_of(b, "1"), HALF_ROLLED_BACK);
    assert_int_equal(outcome_of(b, "2"), HALF_COMMITTED);
    keep(b, "2", "m");
    assert_int_equal(queue_machine_halves(b->queues), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_namesake_ends_only_transactions_without_a_realm),
        BENCH_TEST(only_delivered_checks_count),
        BENCH_TEST(a_wait_that_overtakes_the_last_report_brings_another_check),
        BENCH_TEST(a_commit_sends_it_on_once),
        BENCH_TEST(a_rollback_stays_one_and_leaves_nothing),
        BENCH_TEST(an_id_belongs_to_its_user_and_to_one_message),
        BENCH_TEST(who_says_nothing_is_asked_and_then_given_up),
        BENCH_TEST(the_last_check_is_repeated_after_a_suspension),
        BENCH_TEST(the_last_check_is_repeated_after_a_wait),
        BENCH_TEST(checks_that_cannot_be_delivered_are_bounded),
        BENCH_TEST(the_leak_of_one_vhost_refuses_no_other),
        BENCH_TEST(its_sender_may_hear_what_became_of_it),
        BENCH_TEST(all_of_it_outlives_a_restart),
        BENCH_TEST(a_committed_one_that_was_refused_is_tried_again),
        BENCH_TEST(it_may_end_while_a_checkpoint_is_written),
        BENCH_TEST(outcomes_are_remembered_up_to_a_bound),
        BENCH_TEST(older_outcomes_move_to_disk_and_keep_their_bound),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
