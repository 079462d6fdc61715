/* A binary min-heap in an array that the caller owns. The first item is at index 0.
 *
 * The caller keeps the array and its count, so that it can walk the items with their own type. Pure; any thread. */
#ifndef WARREN_BASE_HEAP_H
#define WARREN_BASE_HEAP_H

#include <stdbool.h>
#include <stddef.h>

enum { HEAP_ITEM_SIZE_MAX = 32 };

/* Describes the items of one kind of heap. Both callbacks get pointers into the array. */
struct heap_order {
    size_t item_size; /* at most HEAP_ITEM_SIZE_MAX */
    bool (*before)(const void *a, const void *b);
    void (*placed)(void *item, size_t index); /* tells an item its new index; may be NULL */
};

/* Copies `item` into the heap, growing the array if necessary. Returns the array, which may have moved. */
void *heap_push(const struct heap_order *order, void *items, size_t *count, size_t *capacity, const void *item);

/* Removes the item at `index`, which must exist. Read the item first: its slot is overwritten. */
void heap_remove(const struct heap_order *order, void *items, size_t *count, size_t index);

/* Restores the order after the key of the item at `index` has changed in either direction. */
void heap_update(const struct heap_order *order, void *items, size_t count, size_t index);

/* Orders an array whose items are in any order, in linear time. */
void heap_build(const struct heap_order *order, void *items, size_t count);

#endif
