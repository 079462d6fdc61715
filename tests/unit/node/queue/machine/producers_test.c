/* Refused and skipped sequence numbers, within the table's bounds and beyond them. */
#include "base/hash.h"
#include "node/queue/machine/producers.h"
#include "tests/unit/node/queue/machine/bench.h"

static void it_agrees_with_a_plain_model(void **state)
{
    (void)state;
    enum { NUMBERS = 3000, WINDOW = 20 };
    static bool refused[NUMBERS + WINDOW];
    struct producers p;
    struct slice name = slice_str("");
    uint64_t end = 0;
    producers_init(&p);
    for (uint64_t step = 0; step / 8 < NUMBERS; step++) {
        uint64_t sequence = step / 8 + hash_u64(step) % WINDOW;
        bool is_duplicate = sequence < end && !refused[sequence];
        assert_int_equal(producers_know(&p, name, sequence), is_duplicate);
        if (hash_u64(~step) % 8) {
            producers_note_refused(&p, name, sequence);
            refused[sequence] = !is_duplicate;
        } else if (!is_duplicate) {
            producers_note_stored(&p, name, sequence, false);
            refused[sequence] = false;
            if (sequence >= end) end = sequence + 1;
        }
    }
    producers_close(&p);
}

static void with_gaps_only_stored_numbers_are_duplicates(void **state)
{
    (void)state;
    enum { NUMBERS = 2 * PRODUCER_GAPS_KEPT, WINDOW = 256 };
    static bool stored[NUMBERS + WINDOW];
    struct producers p;
    struct slice name = slice_str("p");
    producers_init(&p);
    for (uint64_t step = 0; step < NUMBERS; step++) {
        uint64_t sequence = step + hash_u64(step) % WINDOW;
        assert_int_equal(producers_know(&p, name, sequence), stored[sequence]);
        if (!stored[sequence]) producers_note_stored(&p, name, sequence, true);
        stored[sequence] = true;
    }
    assert_in_range(p.gaps.range_count, 1, PRODUCER_RANGES_MAX);
    for (uint64_t i = 0; i < NUMBERS; i++) assert_true(!stored[i] || producers_know(&p, name, i));
    producers_close(&p);
}

static void check_bounds(uint32_t producer_count, uint64_t refusals)
{
    struct producers p;
    producers_init(&p);
    for (uint32_t id = 0; id < producer_count; id++)
        for (uint64_t i = 0; i < refusals; i++) {
            producers_note_refused(&p, slice_of(&id, sizeof id), 2 * i);
            producers_note_stored(&p, slice_of(&id, sizeof id), 2 * i + 1, true);
        }
    assert_in_range(p.refusals.range_count, 1, producer_count * refusals - 1);
    for (uint32_t id = 0; id < producer_count; id++)
        for (uint64_t i = 0; i < refusals; i++) assert_false(producers_know(&p, slice_of(&id, sizeof id), 2 * i));
    producers_close(&p);
}

static void no_bound_turns_a_refused_number_into_a_duplicate(void **state)
{
    (void)state;
    check_bounds(1, PRODUCER_RANGES_MAX + 100);
    check_bounds(PRODUCERS_RANGES_MAX / 100 + 10, 100);
    check_bounds(DEDUP_PRODUCERS_MAX + 10, 1);
}

/* The producers take turns to store odd numbers. The last `remembered` of each must remain duplicates. */
static void check_gap_bounds(uint32_t producer_count, uint64_t gaps, uint64_t remembered)
{
    struct producers p;
    producers_init(&p);
    for (uint64_t i = 0; i < gaps; i++)
        for (uint32_t id = 0; id < producer_count; id++)
            producers_note_stored(&p, slice_of(&id, sizeof id), 2 * i + 1, true);
    assert_in_range(p.gaps.range_count, 1, producer_count * gaps - 1);
    for (uint32_t id = 0; id < producer_count; id++) {
        struct slice name = slice_of(&id, sizeof id);
        for (uint64_t i = gaps - remembered; i < gaps; i++) assert_true(producers_know(&p, name, 2 * i + 1));
        for (uint64_t i = 0; i < gaps; i++) {
            assert_false(producers_know(&p, name, 2 * i));
            producers_note_stored(&p, name, 2 * i, true);
        }
    }
    producers_close(&p);
}

static void no_bound_turns_a_skipped_number_into_a_duplicate(void **state)
{
    (void)state;
    check_gap_bounds(1, 10000, PRODUCER_GAPS_KEPT);
    check_gap_bounds(100, 1000, PRODUCERS_GAPS_KEPT / 100);
    check_gap_bounds(DEDUP_PRODUCERS_MAX, 8, PRODUCERS_GAPS_KEPT / DEDUP_PRODUCERS_MAX);
}

static void damaged_bytes_are_refused_or_give_a_usable_table(void **state)
{
    (void)state;
    unsigned accepted = 0;
    for (uint64_t seed = 0; seed < 20000; seed++) {
        uint8_t bytes[] = {2, 1, 1, 2, 0, 1, 3, 5, 1, 2, 1, 4, 4};
        bytes[seed % sizeof bytes] = (uint8_t)(hash_u64(seed) % 8);
        bytes[hash_u64(~seed) % sizeof bytes] ^= (uint8_t)(1U << seed % 9);
        struct reader r = reader_of(slice_of(bytes, sizeof bytes));
        struct producers p;
        producers_init(&p);
        range_table_decode(&p.refusals, &r);
        if (!r.failed) {
            accepted++;
            producers_note_stored(&p, slice_str("\1"), 4, false);
            assert_true(producers_know(&p, slice_str("\1"), 4));
        }
        producers_close(&p);
    }
    assert_in_range(accepted, 100, 19000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_agrees_with_a_plain_model),
        cmocka_unit_test(with_gaps_only_stored_numbers_are_duplicates),
        cmocka_unit_test(no_bound_turns_a_refused_number_into_a_duplicate),
        cmocka_unit_test(no_bound_turns_a_skipped_number_into_a_duplicate),
        cmocka_unit_test(damaged_bytes_are_refused_or_give_a_usable_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
