/* A set of byte strings in rising order. It is a sorted array of blocks, so a change moves few entries even in a set
 * of millions.
 *
 * The set borrows its keys. A key is usually a member of the caller's item, which LIST_ITEM() finds from it.
 * Thread: its owner's. A zeroed set is empty, and an empty set holds no memory. */
#ifndef WARREN_BASE_SORTED_SET_H
#define WARREN_BASE_SORTED_SET_H

#include "base/slice.h"

struct sorted_set {
    struct sorted_block **blocks;
    size_t block_count, block_capacity;
};

/* A position, which is valid until the set changes. A zeroed one is that of the first key. */
struct sorted_cursor {
    size_t block, index;
};

/* Adds a key that the set does not have. */
void sorted_set_add(struct sorted_set *set, struct slice *key);

/* These return the set's key that equals `key`, or NULL. */
struct slice *sorted_set_find(const struct sorted_set *set, struct slice key);
struct slice *sorted_set_remove(struct sorted_set *set, struct slice key);

/* Returns the position of the first key that is not below `key`. */
struct sorted_cursor sorted_set_seek(const struct sorted_set *set, struct slice key);

/* Returns the key at the cursor and advances it, or returns NULL at the end. */
struct slice *sorted_set_next(const struct sorted_set *set, struct sorted_cursor *cursor);

/* Returns the highest key, or NULL if the set is empty. */
struct slice *sorted_set_last(const struct sorted_set *set);

#endif
