#include "base/heap.h"

#include <stdalign.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

static void *item_at(const struct heap_order *order, void *items, size_t index)
{
    return (char *)items + index * order->item_size;
}

static void place(const struct heap_order *order, void *items, size_t index, const void *item)
{
    void *slot = item_at(order, items, index);
    memcpy(slot, item, order->item_size);
    if (order->placed) order->placed(slot, index);
}

/* Both move the gap at `index` to where `item` belongs, and return the new index of the gap. */
static size_t rise(const struct heap_order *order, void *items, size_t index, const void *item)
{
    for (; index && order->before(item, item_at(order, items, (index - 1) / 2)); index = (index - 1) / 2)
        place(order, items, index, item_at(order, items, (index - 1) / 2));
    return index;
}

static size_t sink(const struct heap_order *order, void *items, size_t count, size_t index, const void *item)
{
    for (size_t child; (child = 2 * index + 1) < count; index = child) {
        if (child + 1 < count && order->before(item_at(order, items, child + 1), item_at(order, items, child))) child++;
        if (!order->before(item_at(order, items, child), item)) break;
        place(order, items, index, item_at(order, items, child));
    }
    return index;
}

/* Fills the gap at `index` with a copy of `source`, which may lie in the array. */
static void settle(const struct heap_order *order, void *items, size_t count, size_t index, const void *source,
                   bool may_rise)
{
    alignas(max_align_t) char item[HEAP_ITEM_SIZE_MAX];
    CHECK(order->item_size <= sizeof item);
    CHECK(index < count);
    memcpy(item, source, order->item_size);
    if (may_rise) index = rise(order, items, index, item);
    place(order, items, sink(order, items, count, index, item), item);
}

void *heap_push(const struct heap_order *order, void *items, size_t *count, size_t *capacity, const void *item)
{
    items = mem_grow(items, capacity, *count + 1, order->item_size);
    ++*count;
    settle(order, items, *count, *count - 1, item, true);
    return items;
}

void heap_remove(const struct heap_order *order, void *items, size_t *count, size_t index)
{
    CHECK(index < *count);
    if (index < --*count) settle(order, items, *count, index, item_at(order, items, *count), true);
}

void heap_update(const struct heap_order *order, void *items, size_t count, size_t index)
{
    settle(order, items, count, index, item_at(order, items, index), true);
}

void heap_build(const struct heap_order *order, void *items, size_t count)
{
    for (size_t index = count; index-- > 0;) settle(order, items, count, index, item_at(order, items, index), false);
}
