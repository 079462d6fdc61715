/* Maps message keys to numbers in bounded memory. It compares whole keys, so colliding hashes do no harm.
 *
 * It holds only the keys whose hashes lie in a range, and shortens that range when it is full. The caller goes through
 * its messages once for each range, until the ranges have covered all hashes. A single key may exceed the bound, and so
 * may keys that have the same hash.
 *
 * Pure; one thread at a time. */
#ifndef WARREN_NODE_QUEUE_CLEANER_KEY_MAP_H
#define WARREN_NODE_QUEUE_CLEANER_KEY_MAP_H

#include "base/slice.h"

struct key_map {
    uint64_t low, high; /* The range has the hashes from `low` up to, but without, `high`. */
    size_t count;
    uint32_t *slots; /* 1 above the position of an entry, or 0 */
    size_t slot_count, slots_max;
    uint8_t *entries;
    size_t size, capacity, size_max;
};

/* Makes an empty map for all hashes, which allocates up to about `bytes_max` as it fills. */
void key_map_init(struct key_map *map, size_t bytes_max);
void key_map_close(struct key_map *map);
/* Empties the map for the next range. Returns false, and changes nothing, if this was the last one. */
bool key_map_next_range(struct key_map *map);

/* Returns the key's number, or NULL. The pointer is valid until the next key is added. */
uint32_t *key_map_find(const struct key_map *map, struct slice key, uint32_t hash);
/* Adds a copy of a key that the map does not have, unless its hash is outside the range. It may shorten the range. */
void key_map_add(struct key_map *map, struct slice key, uint32_t hash, uint32_t number);

#endif
