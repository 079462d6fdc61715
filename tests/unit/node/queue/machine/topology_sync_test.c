/* A queue group and a topology that may be outdated (docs/internals/decisions/0026-topology-and-queue-groups.md). */
#include "node/queue/machine/pending_kind.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1 };

static struct queue_settings limited(int64_t max_length)
{
    struct queue_settings s = plain_settings();
    s.max_length = max_length;
    return s;
}

static void fill(struct bench *b, unsigned count)
{
    while (count--) publish(b, QUEUE, "m");
}

static void older_settings_change_nothing(void **state)
{
    struct bench *b = *state;
    configure_at(b, 5, QUEUE, plain_settings());
    sync_to(b, 20, false);
    fill(b, 3);
    restart(b);
    configure_at(b, 10, QUEUE, limited(1));
    configure(b, QUEUE, limited(1));
    hears(b, "0:ok 3 0");
    configure_at(b, 30, QUEUE, plain_settings());
    configure_at(b, 25, QUEUE, limited(1));
    counts(b, QUEUE, 3, 0);
    configure_at(b, 31, QUEUE, limited(1));
    assert_int_equal(removed(b, QUEUE, REMOVED_LENGTH_LIMIT), 2);
}

static void a_declare_does_not_revive_a_conditionally_deleted_queue(void **state)
{
    struct bench *b = *state;
    configure_at(b, 5, QUEUE, plain_settings());
    remove_queue(b, QUEUE, DELETE_IF_EMPTY);
    hears(b, "0:ok 0 0; unused q1");
    restart(b);
    queue_machine_unused(b->queues, &b->effects);
    hears(b, "unused q1");
    configure_at(b, 6, QUEUE, plain_settings());
    hears(b, "0:not-found");
    sync_to(b, 7, false);
    command_delete_encode(begin_system(b), QUEUE, 0);
    end_system(b);
    queue_machine_unused(b->queues, &b->effects);
    hears(b, "");
    configure_at(b, 6, QUEUE, plain_settings());
    assert_int_equal(queue_machine_count(b->queues), 0);
}

static void a_conditional_delete_that_overtakes_the_creation_wins(void **state)
{
    struct bench *b = *state;
    sync_to(b, 1, false);
    remove_queue(b, QUEUE, DELETE_IF_EMPTY);
    configure_at(b, 5, QUEUE, plain_settings());
    assert_int_equal(queue_machine_count(b->queues), 0);
}

static void a_group_follows_a_topology_that_was_rewound(void **state)
{
    struct bench *b = *state;
    configure_at(b, 50, QUEUE, limited(1));
    configure_at(b, 51, QUEUE + 1, plain_settings());
    remove_queue(b, QUEUE + 1, DELETE_IF_EMPTY);
    sync_to(b, 40, false);
    assert_int_equal(queue_machine_newest_index(b->queues), 50);
    command_sync_encode(begin_system(b), &(struct command_sync){.topology_index = 10, .rewind = true});
    end_system(b);
    configure_at(b, 11, QUEUE, plain_settings());
    configure_at(b, 12, QUEUE + 1, plain_settings());
    fill(b, 2);
    counts(b, QUEUE, 2, 0);
    counts(b, QUEUE + 1, 0, 0);
}

static void a_lease_that_ran_out_during_the_upgrade_restarts(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.expires_ms = 100;
    configure(b, QUEUE, s);
    pass(b, 5000);
    hears(b, "unused q1");
    sync_to(b, 1, true);
    queue_machine_unused(b->queues, &b->effects);
    pass(b, 99);
    hears(b, "");
    pass(b, 1);
    hears(b, "unused q1");
}

static void a_lease_restarts_after_an_outage(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.expires_ms = 100;
    configure_at(b, 1, QUEUE, s);
    b->term++;
    pass(b, 5000);
    pass(b, 5000);
    hears(b, "");
    sync_to(b, 1, true);
    pass(b, 99);
    hears(b, "");
    pass(b, 1);
    hears(b, "unused q1");
    attach(b, 1, QUEUE, 1, 0);
    hears(b, "1:not-found");
}

static void a_lease_that_ends_while_the_process_is_frozen_is_extended(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.expires_ms = 1000;
    configure_at(b, 1, QUEUE, s);
    pass(b, 1500);
    hears(b, "");
    pass(b, 1000);
    hears(b, "unused q1");
}

static void a_lease_does_not_run_while_the_meta_group_is_lost(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.expires_ms = 1000;
    configure_at(b, 1, QUEUE, s);
    command_sync_encode(begin_system(b), &(struct command_sync){.suspend = true});
    end_system(b);
    pass(b, 1000);
    hears(b, "");
    sync_to(b, 1, true);
    pass(b, 1000);
    hears(b, "unused q1");
}

static void nothing_is_removed_until_the_new_leader_has_confirmed_the_settings(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = limited(2);
    s.message_ttl_ms = 100;
    s.delivery_limit = 0;
    configure_at(b, 1, QUEUE, s);
    fill(b, 2);
    get(b, 1, QUEUE);
    fill(b, 1);
    b->term++;
    pass(b, 5000);
    lose_port(b, 1);
    fill(b, 1);
    restart(b);
    counts(b, QUEUE, 4, 0);
    configure_at(b, 2, QUEUE, with_dead_letter_exchange());
    sync_to(b, 2, true);
    assert_int_equal(stat_of(b, QUEUE).dead_letters_pending, 3);
}

static void a_last_status_check_that_falls_into_an_outage_is_repeated(void **state)
{
    struct bench *b = *state;
    struct enqueue_half keep = half_wish(HALF_KEEP);
    publish_to_store(b, 1, &keep, NULL, 0);
    pass(b, 100);
    b->term++;
    pass(b, 5000);
    assert_int_equal(b->effects.items[0].code, PENDING_STATUS_CHECK);
    assert_int_equal(queue_machine_halves(b->queues), 1);
    pass(b, 100);
    assert_int_equal(removed_in_group(b, REMOVED_ROLLED_BACK), 1);
}

static void forget(struct bench *b, const char *exchange, uint64_t below)
{
    command_forget_encode(begin_system(b), &(struct command_forget){slice_str("/"), slice_str(exchange), below});
    end_system(b);
}

static void delayed_messages_are_deleted_with_their_exchange(void **state)
{
    struct bench *b = *state;
    publish_to_store(b, 3, NULL, "producer", 1);
    publish_to_store(b, 3, NULL, "producer", 1);
    assert_int_equal(removed_in_group(b, REMOVED_DUPLICATE), 1);
    publish_to_store(b, 4, NULL, "producer", 1);
    restart(b);
    forget(b, "later", 4);
    assert_int_equal(queue_machine_postponed_by(b->queues, slice_str("/"), slice_str("later")), 1);
    assert_int_equal(removed_in_group(b, REMOVED_EXCHANGE_DELETED), 1);
    pass(b, 1000);
    assert_int_equal(b->effects.items[0].pending.owner, 4);
}

static void transactions_of_a_deleted_vhost_are_unknown_in_the_next(void **state)
{
    struct bench *b = *state;
    struct enqueue_half keep = half_wish(HALF_KEEP), commit = half_wish(HALF_COMMIT);
    publish_to_store(b, 1, &keep, NULL, 0);
    restart(b);
    publish_to_store(b, 2, &commit, NULL, 0);
    hears(b, "0:refused 2");
    publish_to_store(b, 2, &keep, NULL, 0);
    publish_to_store(b, 2, &commit, NULL, 0);
    publish_to_store(b, 3, &keep, NULL, 0);
    hears(b, "");
    forget(b, "", 4);
    assert_int_equal(queue_machine_halves(b->queues), 0);
    assert_int_equal(removed_in_group(b, REMOVED_EXCHANGE_DELETED), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(older_settings_change_nothing),
        BENCH_TEST(a_declare_does_not_revive_a_conditionally_deleted_queue),
        BENCH_TEST(a_conditional_delete_that_overtakes_the_creation_wins),
        BENCH_TEST(a_group_follows_a_topology_that_was_rewound),
        BENCH_TEST(a_lease_that_ran_out_during_the_upgrade_restarts),
        BENCH_TEST(a_lease_restarts_after_an_outage),
        BENCH_TEST(a_lease_that_ends_while_the_process_is_frozen_is_extended),
        BENCH_TEST(a_lease_does_not_run_while_the_meta_group_is_lost),
        BENCH_TEST(nothing_is_removed_until_the_new_leader_has_confirmed_the_settings),
        BENCH_TEST(a_last_status_check_that_falls_into_an_outage_is_repeated),
        BENCH_TEST(delayed_messages_are_deleted_with_their_exchange),
        BENCH_TEST(transactions_of_a_deleted_vhost_are_unknown_in_the_next),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
