/* Each removal is counted under its reason. The bench checks accepted = stored + removed after every entry. */
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, READER = 1 };

static void each_way_out_has_its_reason(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    struct ledger_counts group;
    s.max_length = 5;
    s.delivery_limit = 0;
    configure_at(b, 1, QUEUE, s);
    for (int i = 0; i < 5; i++) publish(b, QUEUE, "m");
    publish_message(b, 0, QUEUE, (struct message){.body = "m", .ttl_ms = 10});
    for (int i = 0; i < 3; i++) get(b, READER, QUEUE);
    ack(b, READER, 1);
    reject(b, READER, 2);
    requeue(b, READER, 3);
    pass(b, 10);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    publish(b, QUEUE, "m");
    restart(b);
    assert_int_equal(stat_of(b, QUEUE).ledger.accepted, 7);
    remove_queue(b, QUEUE, 0);
    queue_machine_ledger(b->queues, &group);
    struct ledger_counts expected = {.accepted = 7,
                                     .removed = {[REMOVED_LENGTH_LIMIT] = 1,
                                                 [REMOVED_ACKED] = 1,
                                                 [REMOVED_REJECTED] = 1,
                                                 [REMOVED_DELIVERY_LIMIT] = 1,
                                                 [REMOVED_EXPIRED] = 1,
                                                 [REMOVED_PURGED] = 1,
                                                 [REMOVED_QUEUE_DELETED] = 1}};
    assert_memory_equal(&group, &expected, sizeof group);
}

static void all_replicas_begin_the_ledger_of_level_5_alike(void **state)
{
    struct bench *b = *state;
    declare(b, QUEUE);
    publish(b, QUEUE, "m");
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    publish(b, QUEUE, "m");
    sync_to(b, 1, false);
    assert_int_equal(stat_of(b, QUEUE).ledger.accepted, 1);
    assert_int_equal(removed(b, QUEUE, REMOVED_PURGED), 0);
}

static void the_check_notices_a_message_that_is_neither_stored_nor_removed(void **state)
{
    struct bench *b = *state;
    struct err err;
    configure_at(b, 1, QUEUE, plain_settings());
    publish(b, QUEUE, "m");
    ledger_accept(b->queues, NULL, 1);
    assert_false(b->machine.ops->check(b->machine.self, &err));
    assert_string_equal(err.text, "group 1 has accepted 2 messages, but stores 1 and has removed 0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(each_way_out_has_its_reason),
        BENCH_TEST(all_replicas_begin_the_ledger_of_level_5_alike),
        BENCH_TEST(the_check_notices_a_message_that_is_neither_stored_nor_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
