/* Which deliveries an orderly close counts as failed. With a delivery limit of 0, a failure removes its message. */
#include "node/queue/machine/close_command.h"
#include "node/queue/machine/core/compat.h"
#include "tests/unit/node/queue/machine/bench.h"

/* Delivery 1 comes from a get. One consumer has 2 and 3, and another has 4 and 5. */
static void check_survivors(enum machine_version version, uint8_t kind, uint64_t received, uint64_t survivors)
{
    struct bench *b = bench_create();
    struct queue_settings settings = plain_settings();
    settings.delivery_limit = 0;
    configure(b, 1, settings);
    machine_upgrade(b->queues, version);
    for (int i = 0; i < 5; i++) publish(b, 1, "m");
    get(b, 1, 1);
    attach(b, 1, 1, 1, 2);
    attach(b, 1, 1, 2, 2);
    counts(b, 1, 0, 5);
    command_orderly_close_encode(begin(b, 1), &(struct command_orderly_close){kind, received});
    end(b, 1);
    counts(b, 1, survivors, 0);
    bench_destroy(b);
}

static void prefetched_messages_survive(void **state)
{
    (void)state;
    check_survivors(MACHINE_VERSION_1_0, CLOSE_FAILS_NONE, 5, 5);
    check_survivors(MACHINE_VERSION_1_0, CLOSE_FAILS_OLDEST, 5, 2);
}

static void a_delivery_that_never_reached_the_session_survives(void **state)
{
    (void)state;
    check_survivors(MACHINE_VERSION_1_0, CLOSE_FAILS_OLDEST, 3, 3);
}

static void a_group_that_may_have_old_replicas_counts_all(void **state)
{
    (void)state;
    check_survivors(MACHINE_VERSION_REPAIR, CLOSE_FAILS_NONE, 5, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(prefetched_messages_survive),
        cmocka_unit_test(a_delivery_that_never_reached_the_session_survives),
        cmocka_unit_test(a_group_that_may_have_old_replicas_counts_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
