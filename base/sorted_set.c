#include "base/sorted_set.h"

#include "base/bisect.h"
#include "base/check.h"
#include "base/mem.h"

enum { BLOCK_KEYS = 126 };

/* A block is never empty. */
struct sorted_block {
    size_t count;
    struct slice *keys[BLOCK_KEYS];
};

/* The position after the highest key is the end of the last block. */
struct sorted_cursor sorted_set_seek(const struct sorted_set *set, struct slice key)
{
    struct sorted_cursor at = {0};
    if (!set->block_count) return at;
    at.block = BISECT(i, 0, set->block_count - 1,
                      slice_compare(*set->blocks[i]->keys[set->blocks[i]->count - 1], key) < 0);
    const struct sorted_block *b = set->blocks[at.block];
    at.index = BISECT(i, 0, b->count, slice_compare(*b->keys[i], key) < 0);
    return at;
}

struct slice *sorted_set_next(const struct sorted_set *set, struct sorted_cursor *cursor)
{
    if (cursor->block < set->block_count && cursor->index == set->blocks[cursor->block]->count)
        *cursor = (struct sorted_cursor){cursor->block + 1, 0};
    return cursor->block < set->block_count ? set->blocks[cursor->block]->keys[cursor->index++] : NULL;
}

struct slice *sorted_set_last(const struct sorted_set *set)
{
    const struct sorted_block *b = set->block_count ? set->blocks[set->block_count - 1] : NULL;
    return b ? b->keys[b->count - 1] : NULL;
}

static struct slice *equal_key_at(const struct sorted_set *set, struct sorted_cursor at, struct slice key)
{
    struct slice *found = sorted_set_next(set, &at);
    return found && slice_equal(*found, key) ? found : NULL;
}

struct slice *sorted_set_find(const struct sorted_set *set, struct slice key)
{
    return equal_key_at(set, sorted_set_seek(set, key), key);
}

static struct sorted_block *insert_block(struct sorted_set *set, size_t at)
{
    size_t size = sizeof(struct sorted_block *);
    set->blocks =
        (struct sorted_block **)mem_grow((void *)set->blocks, &set->block_capacity, set->block_count + 1, size);
    memmove((void *)&set->blocks[at + 1], (void *)&set->blocks[at], (set->block_count++ - at) * size);
    return set->blocks[at] = mem_zalloc(sizeof(struct sorted_block));
}

static void remove_block(struct sorted_set *set, size_t at)
{
    mem_free(set->blocks[at]);
    memmove((void *)&set->blocks[at], (void *)&set->blocks[at + 1],
            (--set->block_count - at) * sizeof(struct sorted_block *));
    if (set->block_count) return;
    mem_free((void *)set->blocks);
    *set = (struct sorted_set){0};
}

/* Moves the last keys of one block to the end of another. */
static void move_keys(struct sorted_block *to, struct sorted_block *from, size_t count)
{
    from->count -= count;
    memcpy((void *)&to->keys[to->count], (void *)&from->keys[from->count], count * sizeof(struct slice *));
    to->count += count;
}

void sorted_set_add(struct sorted_set *set, struct slice *key)
{
    struct sorted_cursor at = sorted_set_seek(set, *key);
    CHECK(!equal_key_at(set, at, *key));
    struct sorted_block *b = set->block_count ? set->blocks[at.block] : insert_block(set, 0);
    memmove((void *)&b->keys[at.index + 1], (void *)&b->keys[at.index],
            (b->count++ - at.index) * sizeof(struct slice *));
    b->keys[at.index] = key;
    if (b->count == BLOCK_KEYS) move_keys(insert_block(set, at.block + 1), b, BLOCK_KEYS / 2);
}

static void merge_with_next_if_small(struct sorted_set *set, size_t at)
{
    if (at + 1 >= set->block_count || set->blocks[at]->count + set->blocks[at + 1]->count > BLOCK_KEYS / 2) return;
    move_keys(set->blocks[at], set->blocks[at + 1], set->blocks[at + 1]->count);
    remove_block(set, at + 1);
}

struct slice *sorted_set_remove(struct sorted_set *set, struct slice key)
{
    struct sorted_cursor at = sorted_set_seek(set, key);
    struct slice *found = equal_key_at(set, at, key);
    if (!found) return NULL;
    struct sorted_block *b = set->blocks[at.block];
    memmove((void *)&b->keys[at.index], (void *)&b->keys[at.index + 1],
            (--b->count - at.index) * sizeof(struct slice *));
    if (b->count) merge_with_next_if_small(set, at.block);
    else remove_block(set, at.block);
    if (at.block) merge_with_next_if_small(set, at.block - 1);
    return found;
}
