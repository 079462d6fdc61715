#include "node/queue/machine/queues/place_set.h"

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"

enum { WINDOW_BITS = 64, KEPT_WINDOWS_MAX = 16 /* in the array of an empty set */ };

static bool window_before(const void *a, const void *b)
{
    return ((const struct place_window *)a)->first < ((const struct place_window *)b)->first;
}

static const struct heap_order window_order = {sizeof(struct place_window), window_before, NULL};

/* Removes the first place of a window. Returns false if it has no other. */
static bool advance(struct place_window *window)
{
    if (!window->rest) return false;
    unsigned gap = (unsigned)__builtin_ctzll(window->rest);
    window->first += gap + 1;
    window->rest = window->rest >> gap >> 1U;
    return true;
}

void place_set_add(struct place_set *set, struct place_totals *totals, uint64_t place)
{
    struct place_window *last = set->count ? &set->windows[set->count - 1] : NULL;
    if (last && place > last->first && place - last->first <= WINDOW_BITS) {
        uint64_t bit = UINT64_C(1) << (place - last->first - 1);
        totals->places += !(last->rest & bit);
        last->rest |= bit;
        return;
    }
    set->windows =
        heap_push(&window_order, set->windows, &set->count, &set->capacity, &(struct place_window){.first = place});
    totals->places++;
    totals->windows++;
}

void place_set_pop(struct place_set *set, struct place_totals *totals)
{
    CHECK(set->count);
    CHECK(totals->places);
    totals->places--;
    if (advance(set->windows)) {
        heap_update(&window_order, set->windows, set->count, 0);
        return;
    }
    heap_remove(&window_order, set->windows, &set->count, 0);
    totals->windows--;
    if (set->capacity <= KEPT_WINDOWS_MAX || set->count > set->capacity / 4) return;
    set->capacity /= 2;
    set->windows = mem_realloc(set->windows, set->capacity * sizeof *set->windows);
}

void place_set_filter(struct place_set *set, struct place_totals *totals, bool (*keeps)(void *arg, uint64_t place),
                      void *arg)
{
    CHECK(totals->windows >= set->count);
    struct place_set kept = {0};
    totals->windows -= set->count;
    for (size_t i = 0; i < set->count; i++) {
        struct place_window window = set->windows[i];
        do {
            totals->places--;
            if (keeps(arg, window.first)) place_set_add(&kept, totals, window.first);
        } while (advance(&window));
    }
    place_set_close(set);
    *set = kept;
}

void place_set_close(struct place_set *set)
{
    mem_free(set->windows);
    *set = (struct place_set){0};
}
