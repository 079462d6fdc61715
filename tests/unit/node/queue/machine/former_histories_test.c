/* The places of messages, from which shovels derive deduplication keys, through several forks. */
#include "node/queue/machine/promotion.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { FORKS = 5 };

static uint64_t get_place(struct bench *b)
{
    get(b, 1, 1);
    for (size_t i = 0; i < b->effects.count; i++)
        if (b->effects.items[i].type == EFFECT_DELIVER) return b->effects.items[i].number;
    fail();
    return 0;
}

static void messages_keep_their_places_through_forks(void **state)
{
    struct bench *b = *state;
    uint64_t places[FORKS];
    declare(b, 1);
    command_sync_encode(begin_system(b), &(struct command_sync){.topology_index = 1, .resume = true, .version_1_2 = true});
    end_system(b);
    for (uint64_t i = 0; i < FORKS; i++) {
        publish(b, 1, "m");
        places[i] = get_place(b);
        queue_machine_promote(b->queues, &(struct promotion){.is_fork = true, .is_recovery = true, .fork_id = (i + 1) << 20});
        restart(b);
    }
    settle(b, 1, SETTLE_REQUEUE, 1, FORKS);
    for (size_t i = 0; i < FORKS; i++) assert_int_equal(get_place(b), places[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {BENCH_TEST(messages_keep_their_places_through_forks)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
