/* The replicas that the queues of a Raft group want are followed change by change, and equal the plain sum over all queues. */
#include "node/cluster/control/control_internal.h"
#include "router/replicas.h"
#include "tests/unit/router/random_definitions.h"

enum { SEEDS = 24, STEPS = 500 };

static void check_group(const struct wanted *w, const struct topology *t, uint32_t group)
{
    struct replica_wish sum = {0}, wish;
    const struct queue_record *queue;
    bool has_queues = false, has_usual = false, found_usual;
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) {
        if (queue->group != group) continue;
        replica_wish_of_queue(t, queue, &wish);
        replica_wish_add(&sum, &wish);
        has_queues = true;
        has_usual |= wish.count == REPLICAS_USUAL;
    }
    const struct replica_wish *found = wanted_wish(w, group, &found_usual);
    assert_int_equal(found != NULL, has_queues);
    if (!found) return;
    assert_int_equal(found_usual, has_usual);
    assert_int_equal(found->count, sum.count);
    assert_int_equal(found->nodes, sum.nodes);
    assert_string_equal(found->tag, sum.tag);
}

static void the_followed_wishes_equal_the_plain_sum(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct definitions d = definitions_open(seed);
        struct wanted *w = wanted_open(RANDOM_LAST_GROUP + 1);
        for (int step = 0; step < STEPS; step++) {
            definitions_apply(&d, definitions_next(&d));
            definitions_disturb(&d);
            if (random_percent(&d.random, 2))
                definitions_apply(&d, member_tell_command(2, S(step % 2 ? "w@2" : "w@9"), S(""), S(""), S("")));
            if (random_percent(&d.random, seed % 3 ? 20 : 90)) continue;
            wanted_look(w, d.topology);
            assert_true(wanted_is_current(w, d.topology));
            for (uint32_t group = 1; group <= RANDOM_LAST_GROUP; group++) check_group(w, d.topology, group);
        }
        wanted_close(w);
        definitions_close(&d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_followed_wishes_equal_the_plain_sum)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
