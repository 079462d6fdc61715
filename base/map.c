#include "base/map.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"

enum {
    MAP_CAPACITY_MIN = 8,
    MAP_LARGE = 1 << 14, /* slots; from here on a table grows step by step */
    MAP_MOVE = 2,        /* slots of the old table that a change empties: it is done long before the new one is full */
};

static bool too_full(size_t count, size_t capacity)
{
    return (count + 1) * 4 > capacity * 3;
}

/* True if the slot at `home` may stay behind when `hole` is freed: its home lies cyclically in (hole, at]. */
static bool stays(size_t home, size_t hole, size_t at)
{
    return hole <= at ? (hole < home && home <= at) : (hole < home || home <= at);
}

/* --- integers --- */

/* A table being emptied. Slots before `at` are free, and stay so: removal shifts back within a run of full ones only. */
struct map_u64_old {
    struct map_u64_slot *slots;
    size_t capacity, count, at;
};

static inline size_t u64_find(const struct map_u64_slot *slots, size_t capacity, uint64_t key)
{
    size_t at = hash_u64(key) & (capacity - 1);
    while (slots[at].value && slots[at].key != key) at = (at + 1) & (capacity - 1);
    return at;
}

static void *u64_take(struct map_u64_slot *slots, size_t capacity, size_t hole)
{
    void *before = slots[hole].value;
    if (!before) return NULL;
    size_t mask = capacity - 1;
    for (size_t at = (hole + 1) & mask; slots[at].value; at = (at + 1) & mask) {
        if (stays(hash_u64(slots[at].key) & mask, hole, at)) continue;
        slots[hole] = slots[at];
        hole = at;
    }
    slots[hole] = (struct map_u64_slot){0};
    return before;
}

static void u64_drop_old(struct map_u64 *m)
{
    mem_free(m->old->slots);
    mem_free(m->old);
    m->old = NULL;
}

/* Empties so many slots of the old table. */
static void u64_move(struct map_u64 *m, size_t slots)
{
    struct map_u64_old *old = m->old;
    for (; old->count && slots; slots--, old->at++) {
        while (old->slots[old->at].value) {
            struct map_u64_slot moved = old->slots[old->at];
            u64_take(old->slots, old->capacity, old->at);
            old->count--;
            m->slots[u64_find(m->slots, m->capacity, moved.key)] = moved;
        }
    }
    if (!old->count) u64_drop_old(m);
}

static void u64_grow(struct map_u64 *m)
{
    if (m->old) u64_move(m, SIZE_MAX);
    struct map_u64_old *old = mem_alloc(sizeof *old);
    *old = (struct map_u64_old){m->slots, m->capacity, m->count, 0};
    m->capacity = m->capacity ? m->capacity * 2 : MAP_CAPACITY_MIN;
    m->slots = mem_zalloc(m->capacity * sizeof *m->slots);
    m->old = old;
    if (old->capacity < MAP_LARGE) u64_move(m, SIZE_MAX);
}

void map_u64_close(struct map_u64 *m)
{
    if (m->old) u64_drop_old(m);
    mem_free(m->slots);
    *m = (struct map_u64){0};
}

void *map_u64_get(const struct map_u64 *m, uint64_t key)
{
    if (!m->count) return NULL;
    void *value = m->slots[u64_find(m->slots, m->capacity, key)].value;
    if (value || !m->old) return value;
    return m->old->slots[u64_find(m->old->slots, m->old->capacity, key)].value;
}

static void *u64_take_old(struct map_u64 *m, uint64_t key)
{
    void *before = u64_take(m->old->slots, m->old->capacity, u64_find(m->old->slots, m->old->capacity, key));
    m->old->count -= before != NULL;
    u64_move(m, MAP_MOVE);
    return before;
}

void *map_u64_set(struct map_u64 *m, uint64_t key, void *value)
{
    CHECK(value != NULL);
    if (too_full(m->count, m->capacity)) u64_grow(m);
    void *moved = m->old ? u64_take_old(m, key) : NULL;
    struct map_u64_slot *slot = &m->slots[u64_find(m->slots, m->capacity, key)];
    void *before = moved ? moved : slot->value;
    if (!before) m->count++;
    *slot = (struct map_u64_slot){key, value};
    return before;
}

void *map_u64_remove(struct map_u64 *m, uint64_t key)
{
    if (!m->count) return NULL;
    void *before = m->old ? u64_take_old(m, key) : NULL;
    if (!before) before = u64_take(m->slots, m->capacity, u64_find(m->slots, m->capacity, key));
    m->count -= before != NULL;
    return before;
}

void *map_u64_next(const struct map_u64 *m, size_t *at, uint64_t *key)
{
    size_t end = m->capacity + (m->old ? m->old->capacity : 0);
    for (; *at < end; ++*at) {
        struct map_u64_slot *slot = *at < m->capacity ? &m->slots[*at] : &m->old->slots[*at - m->capacity];
        if (!slot->value) continue;
        ++*at;
        if (key) *key = slot->key;
        return slot->value;
    }
    return NULL;
}

/* --- byte strings --- */

void map_str_guard(struct map_str *m)
{
    CHECK(!m->count);
    m->seed = hash_secret();
}

static uint64_t hash_of(const struct map_str *m, struct slice key)
{
    return hash_bytes(key.data, key.size, m->seed);
}

struct map_str_old {
    struct map_str_slot *slots;
    size_t capacity, count, at;
};

static size_t str_find(const struct map_str_slot *slots, size_t capacity, struct slice key, uint64_t hash)
{
    size_t at = hash & (capacity - 1);
    while (slots[at].value && !(slots[at].hash == hash && slice_equal(slots[at].key, key)))
        at = (at + 1) & (capacity - 1);
    return at;
}

static void *str_take(struct map_str_slot *slots, size_t capacity, size_t hole)
{
    void *before = slots[hole].value;
    if (!before) return NULL;
    size_t mask = capacity - 1;
    for (size_t at = (hole + 1) & mask; slots[at].value; at = (at + 1) & mask) {
        if (stays(slots[at].hash & mask, hole, at)) continue;
        slots[hole] = slots[at];
        hole = at;
    }
    slots[hole] = (struct map_str_slot){0};
    return before;
}

static void str_drop_old(struct map_str *m)
{
    mem_free(m->old->slots);
    mem_free(m->old);
    m->old = NULL;
}

/* The keys of both tables differ, so the first free slot is the place: no key is read. */
static void str_put(struct map_str *m, struct map_str_slot moved)
{
    size_t at = moved.hash & (m->capacity - 1);
    while (m->slots[at].value) at = (at + 1) & (m->capacity - 1);
    m->slots[at] = moved;
}

static void str_move(struct map_str *m, size_t slots)
{
    struct map_str_old *old = m->old;
    for (; old->count && slots; slots--, old->at++) {
        while (old->slots[old->at].value) {
            struct map_str_slot moved = old->slots[old->at];
            str_take(old->slots, old->capacity, old->at);
            old->count--;
            str_put(m, moved);
        }
    }
    if (!old->count) str_drop_old(m);
}

static void str_grow(struct map_str *m)
{
    if (m->old) str_move(m, SIZE_MAX);
    struct map_str_old *old = mem_alloc(sizeof *old);
    *old = (struct map_str_old){m->slots, m->capacity, m->count, 0};
    m->capacity = m->capacity ? m->capacity * 2 : MAP_CAPACITY_MIN;
    m->slots = mem_zalloc(m->capacity * sizeof *m->slots);
    m->old = old;
    if (old->capacity < MAP_LARGE) str_move(m, SIZE_MAX);
}

void map_str_close(struct map_str *m)
{
    if (m->old) str_drop_old(m);
    mem_free(m->slots);
    *m = (struct map_str){.seed = m->seed};
}

void *map_str_get(const struct map_str *m, struct slice key)
{
    if (!m->count) return NULL;
    uint64_t hash = hash_of(m, key);
    void *value = m->slots[str_find(m->slots, m->capacity, key, hash)].value;
    if (value || !m->old) return value;
    return m->old->slots[str_find(m->old->slots, m->old->capacity, key, hash)].value;
}

static void *str_take_old(struct map_str *m, struct slice key, uint64_t hash)
{
    void *before = str_take(m->old->slots, m->old->capacity, str_find(m->old->slots, m->old->capacity, key, hash));
    m->old->count -= before != NULL;
    str_move(m, MAP_MOVE);
    return before;
}

void *map_str_set(struct map_str *m, struct slice key, void *value)
{
    CHECK(value != NULL);
    if (too_full(m->count, m->capacity)) str_grow(m);
    uint64_t hash = hash_of(m, key);
    void *moved = m->old ? str_take_old(m, key, hash) : NULL;
    struct map_str_slot *slot = &m->slots[str_find(m->slots, m->capacity, key, hash)];
    void *before = moved ? moved : slot->value;
    if (!before) m->count++;
    *slot = (struct map_str_slot){hash, key, value};
    return before;
}

void *map_str_remove(struct map_str *m, struct slice key)
{
    if (!m->count) return NULL;
    uint64_t hash = hash_of(m, key);
    void *before = m->old ? str_take_old(m, key, hash) : NULL;
    if (!before) before = str_take(m->slots, m->capacity, str_find(m->slots, m->capacity, key, hash));
    m->count -= before != NULL;
    return before;
}

void *map_str_next(const struct map_str *m, size_t *at, struct slice *key)
{
    size_t end = m->capacity + (m->old ? m->old->capacity : 0);
    for (; *at < end; ++*at) {
        struct map_str_slot *slot = *at < m->capacity ? &m->slots[*at] : &m->old->slots[*at - m->capacity];
        if (!slot->value) continue;
        ++*at;
        if (key) *key = slot->key;
        return slot->value;
    }
    return NULL;
}
