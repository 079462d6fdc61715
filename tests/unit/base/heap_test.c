#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/heap.h"
#include "base/mem.h"

enum { ITEMS = 500 };

struct item {
    uint64_t key;
    size_t index;
};

static bool before(const void *a, const void *b)
{
    return (*(struct item *const *)a)->key < (*(struct item *const *)b)->key;
}

static void placed(void *item, size_t index)
{
    (*(struct item **)item)->index = index;
}

static const struct heap_order order = {sizeof(struct item *), before, placed};

static void drain_in_order(struct item **heap, size_t count)
{
    for (size_t i = 0; i < count; i++) assert_int_equal(heap[i]->index, i);
    for (uint64_t last = 0; count; heap_remove(&order, heap, &count, 0)) {
        assert_true(heap[0]->key >= last);
        last = heap[0]->key;
    }
}

static void items_come_out_in_order_after_updates_and_removals(void **state)
{
    struct item items[ITEMS], **heap = NULL;
    size_t count = 0, capacity = 0;
    (void)state;
    for (size_t i = 0; i < ITEMS; i++) {
        struct item *item = &items[i];
        item->key = hash_u64(i) % 100;
        heap = heap_push(&order, heap, &count, &capacity, &item);
    }
    for (size_t i = 0; i < ITEMS; i += 2) {
        items[i].key = hash_u64(i + ITEMS) % 100;
        heap_update(&order, heap, count, items[i].index);
    }
    for (size_t i = 0; i < ITEMS; i += 5) {
        assert_ptr_equal(heap[items[i].index], &items[i]);
        heap_remove(&order, heap, &count, items[i].index);
    }
    assert_int_equal(count, ITEMS - ITEMS / 5);
    drain_in_order(heap, count);
    mem_free(heap);
}

static void an_unordered_array_becomes_a_heap(void **state)
{
    struct item items[ITEMS], *heap[ITEMS];
    (void)state;
    for (size_t i = 0; i < ITEMS; i++) {
        items[i] = (struct item){.key = hash_u64(i)};
        heap[i] = &items[i];
    }
    heap_build(&order, heap, ITEMS);
    drain_in_order(heap, ITEMS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(items_come_out_in_order_after_updates_and_removals),
                                       cmocka_unit_test(an_unordered_array_becomes_a_heap)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
