/* What a queue group does when its cluster takes over another cluster's state. */
#include "node/queue/machine/promotion.h"
#include "tests/unit/node/queue/machine/accounting.h"

/* The ports of the promoted cluster start afresh, although they can have the IDs of the old ones. */
static void promote(struct bench *b, struct promotion promotion)
{
    queue_machine_promote(b->queues, &promotion);
    memset(b->sent, 0, sizeof b->sent);
    bench_check(b);
}

static void a_switchover_flags_only_the_messages_that_were_delivered(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    publish(b, 1, "b");
    attach(b, 1, 1, 1, 1);
    promote(b, (struct promotion){0});
    counts(b, 1, 2, 0);
    attach(b, 1, 1, 1, 0);
    hears(b, "1:ok 0 0; 1:deliver c1 #1 a again; 1:deliver c1 #2 b");
}

static void a_fork_flags_all_queued_messages_but_no_later_one(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    publish(b, 1, "a");
    promote(b, (struct promotion){.is_fork = true});
    publish(b, 1, "b");
    assert_int_equal(queue_machine_fork_sequence(b->queues, 1, 0), 1);
    restart(b);
    assert_int_equal(queue_machine_fork_sequence(b->queues, 1, 0), 1);
    attach(b, 1, 1, 1, 0);
    hears(b, "1:ok 0 0; 1:deliver c1 #1 a again; 1:deliver c1 #2 b");
}

static void promotions_do_not_use_up_the_delivery_limit(void **state)
{
    struct bench *b = *state;
    struct queue_settings settings = plain_settings();
    settings.delivery_limit = 1;
    configure(b, 1, settings);
    publish(b, 1, "a");
    for (int i = 0; i < 4; i++) {
        attach(b, 1, 1, 1, 0);
        counts(b, 1, 0, 1);
        promote(b, (struct promotion){.is_fork = i % 2});
    }
    counts(b, 1, 1, 0);
}

static void a_port_of_an_ended_epoch_cannot_publish(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    promote(b, (struct promotion){.floors[BENCH_NODE] = BENCH_EPOCH + 1});
    publish(b, 1, "late");
    counts(b, 1, 0, 0);
}

static void the_other_clusters_failed_nodes_do_not_bar_this_ones(void **state)
{
    struct bench *b = *state;
    declare(b, 1);
    node_down(b);
    promote(b, (struct promotion){0});
    publish(b, 1, "a");
    counts(b, 1, 1, 0);
}

/* The backup is taken 15 s after the group's last entry, and restored a week later. */
static void a_restore_skips_only_the_time_since_the_backup(void **state)
{
    enum { IDLE_MS = 15000, WEEK_MS = 7 * 86400000, TTL_MS = 60000 };
    struct bench *b = *state;
    b->wall = (struct entry_wall){.ms = b->now_ms};
    sync_to(b, 1, true);
    configure_at(b, 1, 1, plain_settings());
    publish_message(b, 0, 1, (struct message){.body = "a", .ttl_ms = TTL_MS});
    promote(b, (struct promotion){.is_fork = true, .skipped_ms = WEEK_MS});
    b->wall = (struct entry_wall){.ms = b->now_ms + IDLE_MS + WEEK_MS, .after_outage = true};
    sync_to(b, 1, true);
    b->wall.after_outage = false;
    for (unsigned second = 1; second <= 50; second++) {
        b->now_ms = b->machine.ops->time_ms(b->machine.self);
        b->wall.ms += 1000;
        pass(b, 1000);
        if (second == 40) counts(b, 1, 1, 0);
    }
    counts(b, 1, 0, 0);
}

static void a_group_with_a_queue_is_not_pristine(void **state)
{
    struct bench *b = *state;
    assert_true(queue_machine_is_pristine(b->queues));
    declare(b, 1);
    assert_false(queue_machine_is_pristine(b->queues));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_switchover_flags_only_the_messages_that_were_delivered),
        BENCH_TEST(a_fork_flags_all_queued_messages_but_no_later_one),
        BENCH_TEST(promotions_do_not_use_up_the_delivery_limit),
        BENCH_TEST(a_port_of_an_ended_epoch_cannot_publish),
        BENCH_TEST(the_other_clusters_failed_nodes_do_not_bar_this_ones),
        BENCH_TEST(a_restore_skips_only_the_time_since_the_backup),
        BENCH_TEST(a_group_with_a_queue_is_not_pristine),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
