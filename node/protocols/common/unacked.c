#include "node/protocols/common/unacked.h"

#include <stdlib.h>

#include "base/bisect.h"
#include "base/mem.h"

void unacked_close(struct unacked *u)
{
    mem_free(u->entries);
    *u = (struct unacked){0};
}

static void compact(struct unacked *u)
{
    size_t to = 0;
    for (size_t from = u->head; from < u->tail; from++)
        if (!u->entries[from].is_taken) u->entries[to++] = u->entries[from];
    u->head = 0;
    u->tail = to;
}

void unacked_make_space(struct unacked *u)
{
    if (u->capacity && u->live <= u->capacity / 2) compact(u);
    else u->entries = mem_grow(u->entries, &u->capacity, u->capacity + 1, sizeof *u->entries);
}

/* Tags are nearly dense, so a subtraction usually finds the entry. */
struct unacked_entry *unacked_from(const struct unacked *u, uint64_t tag)
{
    size_t low = u->head, high = u->tail;
    if (!u->live) return NULL;
    if (tag <= u->entries[low].tag) return &u->entries[low];
    uint64_t distance = tag - u->entries[low].tag;
    if (distance < high - low && u->entries[low + distance].tag == tag) return &u->entries[low + distance];
    low = BISECT(i, low, high, u->entries[i].tag < tag);
    return low < u->tail ? &u->entries[low] : NULL;
}

struct unacked_entry *unacked_find(const struct unacked *u, uint64_t tag)
{
    struct unacked_entry *e = unacked_from(u, tag);
    return e && e->tag == tag && !e->is_taken ? e : NULL;
}

int unacked_compare_tags(const void *left, const void *right)
{
    const struct unacked_entry *a = left, *b = right;
    return a->tag < b->tag ? -1 : a->tag > b->tag;
}

void unacked_restore(struct unacked *u, struct unacked_entry *entries, size_t count)
{
    if (!count) return;
    qsort(entries, count, sizeof *entries, unacked_compare_tags);
    compact(u);
    size_t kept = u->live;
    u->tail = u->live = kept + count;
    u->entries = mem_grow(u->entries, &u->capacity, u->tail, sizeof *u->entries);
    while (count) {
        struct unacked_entry *to = &u->entries[kept + count - 1];
        *to = kept && u->entries[kept - 1].tag > entries[count - 1].tag ? u->entries[--kept] : entries[--count];
        to->is_taken = false;
    }
}
