/* The key map finds every key in exactly one of its ranges, within its memory, whatever the hashes are. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "node/queue/cleaner/key_map.h"

enum { KEYS = 2000, MEMORY_BYTES = 4096 };

/* Returns the most memory that the map has taken. */
static size_t visit_all_keys(uint32_t hash_mask)
{
    struct key_map map;
    uint8_t times_found[KEYS] = {0};
    size_t peak = 0;
    key_map_init(&map, MEMORY_BYTES);
    do {
        for (uint32_t i = 0; i < 2 * KEYS; i++) {
            uint32_t key = i % KEYS, hash = (uint32_t)hash_u64(key) & hash_mask;
            const uint32_t *number = key_map_find(&map, slice_of(&key, sizeof key), hash);
            if (number) assert_int_equal(*number, key);
            else key_map_add(&map, slice_of(&key, sizeof key), hash, key);
        }
        for (uint32_t key = 0; key < KEYS; key++)
            times_found[key] += !!key_map_find(&map, slice_of(&key, sizeof key), (uint32_t)hash_u64(key) & hash_mask);
        peak = map.capacity + (map.slot_count * sizeof *map.slots);
    } while (key_map_next_range(&map));
    for (uint32_t key = 0; key < KEYS; key++) assert_int_equal(times_found[key], 1);
    key_map_close(&map);
    return peak;
}

static void many_keys_take_several_ranges_and_no_more_memory(void **state)
{
    (void)state;
    assert_true(visit_all_keys(UINT32_MAX) <= MEMORY_BYTES);
}

static void keys_with_the_same_hash_stay_apart(void **state)
{
    (void)state;
    visit_all_keys(0x80000001);
}

static void a_key_may_be_empty_or_larger_than_the_memory(void **state)
{
    (void)state;
    static const uint8_t large[2 * MEMORY_BYTES];
    const size_t sizes[] = {0, sizeof large};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct key_map map;
        key_map_init(&map, MEMORY_BYTES);
        key_map_add(&map, slice_of(large, sizes[i]), 7, 1);
        assert_non_null(key_map_find(&map, slice_of(large, sizes[i]), 7));
        assert_null(key_map_find(&map, slice_of(large, 1), 7));
        assert_false(key_map_next_range(&map));
        key_map_close(&map);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_keys_take_several_ranges_and_no_more_memory),
        cmocka_unit_test(keys_with_the_same_hash_stay_apart),
        cmocka_unit_test(a_key_may_be_empty_or_larger_than_the_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
