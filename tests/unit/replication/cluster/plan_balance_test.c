/* The planner with sizes, rates and disks: its priorities, and seeded random clusters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/random.h"
#include "replication/cluster/plan.h"
#include "replication/cluster/steady_rate.h"

enum { GROUPS = 16, SPARES = 12, MIB = 1 << 20, STEPS_MAX = 1000, NODES = 9, SEEDS = 150 };
#define GIB (UINT64_C(1) << 30)
#define BIT(node) (UINT64_C(1) << (node))

static void join(struct placement_plan *p, uint8_t node, uint64_t capacity)
{
    p->eligible[node] = p->meta[node] = p->here[node] = true;
    p->cores[node] = 4;
    p->capacity[node] = capacity;
}

/* Returns the bytes that were copied. */
static uint64_t settle(struct placement_plan *p)
{
    struct placement_change change;
    uint64_t bytes = 0;
    for (unsigned steps = 0; placement_next_change(p, &change); steps++) {
        assert_in_range(steps, 0, STEPS_MAX);
        if (placement_nodes(&change.to) & ~placement_nodes(&p->groups[change.group])) bytes += p->facts[change.group].bytes;
        p->groups[change.group] = change.to;
    }
    return bytes;
}

static void found(struct placement_plan *p, uint8_t nodes, uint64_t group_bytes)
{
    placement_plan_init(p, 1 + GROUPS + SPARES);
    p->replicas = 3;
    for (uint8_t node = 1; node <= nodes; node++) join(p, node, 1000 * GIB);
    for (uint32_t group = 1; group <= GROUPS; group++) {
        p->groups[group] = (struct group_placement){1, {(uint8_t)(1 + (group % nodes))}};
        p->facts[group] = (struct group_facts){.bytes = group_bytes, .least_bytes = group_bytes};
    }
    settle(p);
}

struct load {
    uint64_t bytes, led_rate, spares;
};

static struct load load_of(const struct placement_plan *p, uint8_t node)
{
    struct load load = {0};
    for (uint32_t group = 1; group < p->group_count; group++) {
        if (!(placement_nodes(&p->groups[group]) & BIT(node))) continue;
        load.bytes += p->facts[group].bytes;
        load.spares += p->wants[group].born;
        if (placement_leader(p, &p->groups[group]) == node) load.led_rate += p->facts[group].rate;
    }
    return load;
}

static struct placement_change next_change(const struct placement_plan *p, enum plan_reason reason)
{
    struct placement_change change;
    placement_next_change(p, &change);
    assert_int_equal(change.reason, reason);
    return change;
}

static void empty_partitions_spread_to_new_nodes(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, 0);
    for (uint32_t group = GROUPS + 1; group < p.group_count; group++) p.wants[group].born = true;
    settle(&p);
    for (uint8_t node = 4; node <= 6; node++) join(&p, node, GIB);
    settle(&p);
    unsigned led[NODES] = {0};
    for (uint32_t group = GROUPS + 1; group < p.group_count; group++) assert_in_range(++led[p.groups[group].nodes[0]], 1, 2);
    for (unsigned node = 7; node <= NODES; node++) join(&p, node, GIB);
    settle(&p);
    for (unsigned node = 1; node <= NODES; node++) assert_int_equal(load_of(&p, node).spares, 4);
    placement_plan_close(&p);
}

static void a_small_disk_keeps_room_and_sheds_when_it_fills(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, GIB);
    join(&p, 4, 10 * GIB);
    assert_int_equal(settle(&p), 6 * GIB);
    p.capacity[4] = 8 * GIB;
    next_change(&p, PLAN_NO_CHANGE);
    p.capacity[4] = 5 * GIB;
    next_change(&p, PLAN_DISK);
    assert_int_equal(settle(&p), 2 * GIB);
    for (uint8_t node = 1; node <= 4; node++) p.capacity[node] = load_of(&p, node).bytes;
    next_change(&p, PLAN_NO_CHANGE); /* No node has room. */
    placement_plan_close(&p);
}

static void the_priorities_hold(void **state)
{
    (void)state;
    struct placement_plan p;
    struct placement_change change;
    enum plan_reason last = PLAN_NO_CHANGE;
    unsigned seen = 0;
    found(&p, 6, GIB);
    join(&p, 7, 1000 * GIB);
    join(&p, 8, 1000 * GIB);
    p.eligible[1] = p.eligible[2] = p.here[2] = p.meta[2] = false;
    p.lost[2] = true;
    p.zone[3] = p.zone[4] = p.zone[5] = 1;
    p.capacity[6] = GIB;
    while (placement_next_change(&p, &change) && change.reason < PLAN_LOAD) {
        assert_true(change.reason >= last);
        last = change.reason;
        seen |= 1U << last;
        p.groups[change.group] = change.to;
    }
    assert_int_equal(seen & ~(1U << PLAN_ZONE), 1U << PLAN_MEMBERS | 1U << PLAN_LOST | 1U << PLAN_LEAVING | 1U << PLAN_DISK);
    placement_plan_close(&p);
}

static void a_stalled_move_goes_back_or_elsewhere(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 5, GIB);
    p.groups[1] = (struct group_placement){3, {1, 2, 4}};
    p.facts[1] = (struct group_facts){.bytes = GIB, .incoming = BIT(4), .outgoing = BIT(3), .is_stalled = true};
    assert_int_equal(next_change(&p, PLAN_STALLED).to.nodes[2], 3);
    p.eligible[3] = false;
    assert_int_equal(next_change(&p, PLAN_STALLED).to.nodes[2], 5);
    p.facts[1].failed = BIT(5);
    next_change(&p, PLAN_LEAVING); /* This move goes on, and others begin. */
    placement_plan_close(&p);
}

static void busy_groups_get_leaders_of_their_own(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, 0);
    for (uint32_t group = 1; group <= GROUPS; group++) {
        if (p.groups[group].nodes[0] != 1) continue;
        p.facts[group].rate = MIB;
        if (load_of(&p, 1).led_rate == MIB) next_change(&p, PLAN_NO_CHANGE);
        if (load_of(&p, 1).led_rate == 3 * (uint64_t)MIB) break;
    }
    p.keeps_load = true;
    next_change(&p, PLAN_NO_CHANGE);
    p.keeps_load = false;
    settle(&p);
    for (uint8_t node = 1; node <= 3; node++) assert_int_equal(load_of(&p, node).led_rate, MIB);
    placement_plan_close(&p);
}

static void two_leaders_trade_places_where_no_single_move_helps(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, 0);
    const struct {
        uint8_t leader;
        uint64_t percent; /* of a node's fair share */
    } busy[] = {{1, 75}, {1, 53}, {2, 45}, {2, 42}, {3, 85}};
    for (uint32_t i = 0; i < sizeof busy / sizeof *busy; i++) {
        uint8_t leader = busy[i].leader;
        p.groups[1 + i] = (struct group_placement){3, {leader, (uint8_t)(1 + (leader % 3)), (uint8_t)(1 + ((leader + 1) % 3))}};
        p.facts[1 + i].rate = busy[i].percent * MIB;
    }
    settle(&p);
    for (uint8_t node = 1; node <= 3; node++) assert_in_range(load_of(&p, node).led_rate / MIB, 75, 125);
    placement_plan_close(&p);
}

static void reads_count_for_the_leader(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, 0);
    p.facts[3].read_rate = p.facts[6].read_rate = MIB;
    assert_int_equal(p.groups[3].nodes[0], p.groups[6].nodes[0]);
    settle(&p);
    assert_int_not_equal(p.groups[3].nodes[0], p.groups[6].nodes[0]);
    placement_plan_close(&p);
}

static void a_full_disk_keeps_the_replica_of_a_chosen_leader(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 4, GIB);
    p.groups[1] = (struct group_placement){3, {1, 2, 4}};
    p.wants[1].leader = 4;
    p.capacity[4] = GIB / 2;
    settle(&p);
    assert_true(placement_nodes(&p.groups[1]) & BIT(4));
    assert_int_equal(load_of(&p, 4).bytes, GIB);
    placement_plan_close(&p);
}

static void a_short_burst_is_no_steady_rate(void **state)
{
    (void)state;
    struct steady_rate rate = {0};
    steady_rate_add(&rate, 0);
    for (int i = 0; i < STEADY_BURST_SAMPLES; i++) steady_rate_add(&rate, MIB);
    assert_int_equal(rate.value, 0);
    for (int i = 0; i < STEADY_SAMPLES; i++) steady_rate_add(&rate, 100);
    for (int i = 0; i < STEADY_SAMPLES / 4; i++) steady_rate_add(&rate, MIB);
    assert_in_range(rate.value, 85, 115);
    for (int i = 0; i < STEADY_SAMPLES; i++) steady_rate_add(&rate, MIB);
    assert_in_range(rate.value, MIB / 100 * 85, MIB);
}

static void another_node_continues_a_steady_rate(void **state)
{
    (void)state;
    struct random random = {.state = 1};
    struct steady_rate kept = {0}, passed_on = {0};
    for (int i = 0; i < 3 * STEADY_SAMPLES; i++) {
        uint64_t sample = 1 + random_below(&random, MIB);
        struct buf bytes = {0};
        steady_rate_encode(&passed_on, &bytes);
        struct reader in = reader_of(buf_slice(&bytes));
        passed_on = steady_rate_decode(&in);
        assert_false(in.failed || reader_left(&in));
        buf_close(&bytes);
        steady_rate_add(&kept, sample);
        steady_rate_add(&passed_on, sample);
        assert_int_equal(passed_on.value, kept.value);
    }
}

/* Returns how often three nodes move a leader in an hour, after they have learnt the load. The rates change every 20 seconds:
 * by up to a half, or because two sets of queues take turns. A few queues have most of the traffic. */
static unsigned count_leader_moves(uint64_t seed, bool takes_turns)
{
    enum { PHASE = 5, HOUR = 900, LEARNING = 2 * STEADY_SAMPLES };
    struct random random = {.state = seed};
    struct steady_rate rates[1 + GROUPS] = {0};
    uint64_t usual[1 + GROUPS], now[1 + GROUPS];
    struct placement_plan p;
    struct placement_change change;
    unsigned moves = 0;
    found(&p, 3, 0);
    for (uint32_t group = 1; group <= GROUPS; group++) usual[group] = MIB / (1 + random_below(&random, 24));
    for (unsigned sample = 0; sample < LEARNING + HOUR; sample++) {
        for (uint32_t group = 1; group <= GROUPS; group++) {
            if (sample % PHASE == 0)
                now[group] = usual[group] / 100 * (takes_turns ? (group + sample) % 2 * 100 : 50 + random_below(&random, 101));
            steady_rate_add(&rates[group], now[group]);
            p.facts[group].rate = rates[group].value;
        }
        for (; placement_next_change(&p, &change); moves += sample >= LEARNING) p.groups[change.group] = change.to;
    }
    placement_plan_close(&p);
    return moves;
}

static void leaders_do_not_follow_a_load_that_comes_and_goes(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        assert_int_equal(count_leader_moves(seed, true), 0);
        assert_in_range(count_leader_moves(seed, false), 0, 8);
    }
}

static void more_cores_lead_more(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 3, 0);
    p.cores[2] = 8;
    for (uint32_t group = 1; group <= GROUPS; group++) p.facts[group].rate = MIB;
    settle(&p);
    assert_int_equal(load_of(&p, 2).led_rate, 8 * MIB);
    placement_plan_close(&p);
}

static void only_a_removal_that_cannot_fit_has_a_shortage(void **state)
{
    (void)state;
    struct placement_plan p;
    found(&p, 4, GIB);
    p.capacity[2] = 16 * GIB;
    assert_int_equal(placement_removal_shortage(&p, 1), 0);
    p.capacity[2] = 13 * GIB;
    assert_int_equal(placement_removal_shortage(&p, 1), 3 * GIB);
    assert_int_equal(placement_removal_shortage(&p, 2), 0);
    p.cores[2] = 0;
    assert_int_equal(placement_removal_shortage(&p, 1), 0);
    placement_plan_close(&p);
    found(&p, 3, GIB);
    p.capacity[2] = 0;
    assert_int_equal(placement_removal_shortage(&p, 1), 0); /* Nothing has to be copied. */
    placement_plan_close(&p);
}

/* The largest group has about five times the size and rate of the smallest. */
static void skew(struct placement_plan *p, struct random *random)
{
    for (uint32_t group = 1; group <= GROUPS; group++) {
        uint64_t part = 100000 / (200 + random_below(random, 800));
        p->facts[group].rate = part * 10000;
        p->facts[group].bytes = p->facts[group].least_bytes = part * (80 + random_below(random, 40)) * MIB;
    }
}

static void add_noise(struct placement_plan *p, const struct placement_plan *base, struct random *random)
{
    for (uint32_t group = 1; group <= GROUPS; group++) {
        p->facts[group].rate = base->facts[group].rate / 100 * (95 + random_below(random, 11));
        p->facts[group].bytes = base->facts[group].bytes / 100 * (98 + random_below(random, 5));
    }
}

static void growth_evens_out_a_skewed_load_and_noise_does_not_keep_it_moving(void **state)
{
    (void)state;
    unsigned uneven = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct random random = {.state = seed};
        struct placement_plan p, base;
        uint64_t rate = 0, late_bytes = 0;
        found(&p, 3, 0);
        skew(&p, &random);
        assert_int_equal(settle(&p), 0);
        uint64_t share = load_of(&p, 1).bytes / 2;
        for (uint8_t node = 1; node <= 3; node++) rate += load_of(&p, node).led_rate;
        for (uint8_t node = 4; node <= 6; node++) join(&p, node, 1000 * GIB);
        assert_in_range(settle(&p), 0, 3 * share * 13 / 10);
        bool is_even = true;
        for (uint8_t node = 1; node <= 6; node++) {
            struct load load = load_of(&p, node);
            assert_in_range(load.bytes, share * 3 / 4, share * 5 / 4);
            assert_in_range(load.led_rate, rate / 6 * 2 / 3, rate / 6 * 4 / 3);
            is_even &= load.led_rate >= rate / 6 * 3 / 4 && load.led_rate <= rate / 6 * 5 / 4;
        }
        uneven += !is_even;
        placement_plan_copy(&base, &p);
        for (int round = 0; round < 12; round++) {
            add_noise(&p, &base, &random);
            uint64_t bytes = settle(&p);
            if (round >= 8) late_bytes += bytes;
        }
        assert_in_range(late_bytes, 0, share / 2);
        placement_plan_close(&base);
        placement_plan_close(&p);
    }
    assert_in_range(uneven, 0, SEEDS / 30); /* A single group can be more than half of a node's share. */
}

static void disturb(struct placement_plan *p, struct random *random)
{
    uint8_t node = (uint8_t)(2 + random_below(random, NODES - 1));
    uint32_t group = 1 + (uint32_t)random_below(random, p->group_count - 1);
    if (p->eligible[node] && random_below(random, 3) == 0) p->eligible[node] = p->meta[node] = false;
    else join(p, node, GIB << random_below(random, 9));
    p->here[node] = random_below(random, 8) > 0;
    p->cores[node] = (uint32_t)random_below(random, 9);
    p->zone[node] = (uint8_t)random_below(random, 4);
    p->weight[node] = random_below(random, 6) == 0;
    p->wants[group] = (struct group_want){.born = group > GROUPS,
                                          .count = (uint8_t)random_below(random, 6),
                                          .leader = (uint8_t)random_below(random, NODES),
                                          .with = BIT(random_below(random, 30)) & ~BIT(0)};
    for (int i = 0; i < 4; i++)
        p->facts[1 + random_below(random, p->group_count - 1)] = (struct group_facts){
            .bytes = BIT(random_below(random, 36)), .rate = BIT(random_below(random, 26)),
            .read_rate = BIT(random_below(random, 20)), .left = BIT(node)};
}

/* Only a rule may fill a node, and a group has all the replicas that there are nodes for. */
static void any_cluster_comes_to_rest_without_filling_a_disk(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct random random = {.state = seed};
        struct placement_plan p;
        struct placement_change change;
        found(&p, (uint8_t)(1 + random_below(&random, NODES)), 0);
        for (int event = 0; event < 12; event++) {
            disturb(&p, &random);
            for (unsigned steps = 0; placement_next_change(&p, &change); steps++) {
                uint64_t added = placement_nodes(&change.to) & ~placement_nodes(&p.groups[change.group]);
                uint8_t node = added ? (uint8_t)__builtin_ctzll(added) : 0;
                assert_in_range(steps, 0, STEPS_MAX);
                p.groups[change.group] = change.to;
                if (node && p.cores[node] && change.reason >= PLAN_ZONE)
                    assert_in_range(load_of(&p, node).bytes, 0, p.capacity[node] / 100 * PLAN_FULL_PERCENT);
            }
            uint32_t usable = 0;
            for (unsigned node = 1; node <= NODES; node++) usable += p.eligible[node] && p.here[node];
            for (uint32_t group = 1; group <= GROUPS; group++) {
                uint32_t wanted = placement_wanted(&p, group);
                assert_true(p.groups[group].count >= (wanted < usable ? wanted : usable));
            }
        }
        placement_plan_close(&p);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(empty_partitions_spread_to_new_nodes),
        cmocka_unit_test(a_small_disk_keeps_room_and_sheds_when_it_fills),
        cmocka_unit_test(the_priorities_hold),
        cmocka_unit_test(a_stalled_move_goes_back_or_elsewhere),
        cmocka_unit_test(busy_groups_get_leaders_of_their_own),
        cmocka_unit_test(two_leaders_trade_places_where_no_single_move_helps),
        cmocka_unit_test(reads_count_for_the_leader),
        cmocka_unit_test(a_full_disk_keeps_the_replica_of_a_chosen_leader),
        cmocka_unit_test(a_short_burst_is_no_steady_rate),
        cmocka_unit_test(another_node_continues_a_steady_rate),
        cmocka_unit_test(leaders_do_not_follow_a_load_that_comes_and_goes),
        cmocka_unit_test(more_cores_lead_more),
        cmocka_unit_test(only_a_removal_that_cannot_fit_has_a_shortage),
        cmocka_unit_test(growth_evens_out_a_skewed_load_and_noise_does_not_keep_it_moving),
        cmocka_unit_test(any_cluster_comes_to_rest_without_filling_a_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
