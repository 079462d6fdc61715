#include "node/queue/cleaner/key_map.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/u64.h"

#define HASH_END (UINT64_C(1) << 32)

enum { SLOTS_MIN = 4, SLOTS_SHARE = 4 /* They get at most a quarter of the memory. */ };

struct entry {
    uint32_t hash, number, size;
    uint8_t key[];
};

void key_map_init(struct key_map *map, size_t bytes_max)
{
    *map = (struct key_map){.high = HASH_END, .slot_count = SLOTS_MIN, .slots_max = SLOTS_MIN};
    while (2 * map->slots_max * sizeof *map->slots <= bytes_max / SLOTS_SHARE) map->slots_max *= 2;
    map->size_max = bytes_max - u64_min(bytes_max, map->slots_max * sizeof *map->slots);
    map->slots = mem_zalloc(SLOTS_MIN * sizeof *map->slots);
}

void key_map_close(struct key_map *map)
{
    mem_free(map->slots);
    mem_free(map->entries);
    *map = (struct key_map){0};
}

static size_t entry_size(size_t key_size)
{
    return (sizeof(struct entry) + key_size + _Alignof(struct entry) - 1) & ~(_Alignof(struct entry) - 1);
}

static struct entry *entry_at(const struct key_map *map, size_t position)
{
    return (struct entry *)(void *)(map->entries + position);
}

static bool overfills(size_t count, size_t slot_count)
{
    return count > slot_count / 4 * 3;
}

bool key_map_next_range(struct key_map *map)
{
    if (map->high == HASH_END) return false;
    bool has_room = 2 * map->size <= map->size_max && !overfills(2 * map->count, map->slots_max);
    uint64_t width = (map->high - map->low) * (has_room ? 2 : 1);
    map->low = map->high;
    map->high = u64_min(map->low + width, HASH_END);
    map->count = map->size = 0;
    memset(map->slots, 0, map->slot_count * sizeof *map->slots);
    return true;
}

static bool is_in_range(const struct key_map *map, uint32_t hash)
{
    return hash >= map->low && hash < map->high;
}

static size_t first_slot(const struct key_map *map, uint32_t hash)
{
    return hash_u64(hash) & (map->slot_count - 1);
}

uint32_t *key_map_find(const struct key_map *map, struct slice key, uint32_t hash)
{
    if (!is_in_range(map, hash)) return NULL;
    for (size_t at = first_slot(map, hash); map->slots[at]; at = (at + 1) & (map->slot_count - 1)) {
        struct entry *e = entry_at(map, map->slots[at] - 1);
        if (e->hash == hash && slice_equal(slice_of(e->key, e->size), key)) return &e->number;
    }
    return NULL;
}

static void link_last_entry(struct key_map *map)
{
    const struct entry *e = entry_at(map, map->size);
    size_t at = first_slot(map, e->hash);
    CHECK(map->size < UINT32_MAX);
    while (map->slots[at]) at = (at + 1) & (map->slot_count - 1);
    map->slots[at] = (uint32_t)map->size + 1;
    map->size += entry_size(e->size);
    map->count++;
}

/* Drops the entries that are outside the range. */
static void rebuild(struct key_map *map, size_t slot_count)
{
    size_t end = map->size;
    mem_free(map->slots);
    map->slots = mem_zalloc(slot_count * sizeof *map->slots);
    map->slot_count = slot_count;
    map->count = map->size = 0;
    for (size_t at = 0, size; at < end; at += size) {
        const struct entry *e = entry_at(map, at);
        size = entry_size(e->size);
        if (!is_in_range(map, e->hash)) continue;
        memmove(map->entries + map->size, e, size);
        link_last_entry(map);
    }
}

static bool is_full(const struct key_map *map, size_t more)
{
    return map->count && (map->size + more > map->size_max || overfills(map->count + 1, map->slots_max));
}

void key_map_add(struct key_map *map, struct slice key, uint32_t hash, uint32_t number)
{
    size_t size = entry_size(key.size);
    while (is_in_range(map, hash) && is_full(map, size) && map->high - map->low > 1) {
        map->high = map->low + ((map->high - map->low) * 3 / 4);
        rebuild(map, map->slot_count);
    }
    if (!is_in_range(map, hash)) return;
    if (overfills(map->count + 1, map->slot_count)) rebuild(map, 2 * map->slot_count);
    if (map->size + size > map->capacity) {
        map->capacity = u64_max(u64_min(2 * map->capacity, map->size_max), map->size + size);
        map->entries = mem_realloc(map->entries, map->capacity);
    }
    struct entry *e = entry_at(map, map->size);
    *e = (struct entry){hash, number, (uint32_t)key.size};
    if (key.size) memcpy(e->key, key.data, key.size);
    link_last_entry(map);
}
