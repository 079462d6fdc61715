/* The pages of a level in which something expires: a heap, the page whose first message expires earliest on top. Equal
 * times in the order of numbers: the same on every replica. */
#include "node/queue/machine/queues/page.h"

#include <stdlib.h>

#include "base/heap.h"
#include "base/u64.h"
#include "node/queue/machine/queues/page_blocks.h"
#include "node/queue/machine/queues/page_span.h"

static bool before(const void *left, const void *right)
{
    const struct page *a = *(struct page *const *)left, *b = *(struct page *const *)right;
    return a->earliest_ms != b->earliest_ms ? a->earliest_ms < b->earliest_ms : a->number < b->number;
}

static void placed(void *item, size_t index)
{
    (*(struct page **)item)->expiry_place = (uint32_t)index;
}

static const struct heap_order expiry_order = {sizeof(struct page *), before, placed};

static void take_out(struct level *l, struct page *p)
{
    page_span_dissolve(p);
    heap_remove(&expiry_order, l->expiry, &l->expiry_count, p->expiry_place);
    p->earliest_ms = UINT64_MAX;
}

void level_expiry_move(struct level *l, struct page *p, uint64_t earliest_ms)
{
    bool there = p->earliest_ms != UINT64_MAX;
    page_span_dissolve(p);
    if (there && earliest_ms != UINT64_MAX) {
        p->earliest_ms = earliest_ms;
        heap_update(&expiry_order, l->expiry, l->expiry_count, p->expiry_place);
    } else if (there) {
        take_out(l, p);
    } else if (earliest_ms != UINT64_MAX) {
        p->earliest_ms = earliest_ms;
        l->expiry = heap_push(&expiry_order, l->expiry, &l->expiry_count, &l->expiry_capacity, &p);
    }
}

void level_set_expiry(struct level *l, uint64_t number, struct slot *slot, uint64_t expires_ms)
{
    struct page *p = level_page(l, number);
    slot->expires_ms = expires_ms;
    if (!expires_ms) return;
    p->expiring++;
    if (expires_ms < p->earliest_ms) level_expiry_move(l, p, expires_ms);
}

uint64_t level_earliest(const struct level *l)
{
    return l->expiry_count ? l->expiry[0]->earliest_ms : UINT64_MAX;
}

size_t level_expiry_due(struct level *l, uint64_t now_ms, uint64_t *pages, size_t count_max)
{
    size_t count = 0;
    while (count < count_max && level_earliest(l) <= now_ms) {
        pages[count++] = l->expiry[0]->number;
        take_out(l, l->expiry[0]);
    }
    if (count > 1) qsort(pages, count, sizeof *pages, u64_compare);
    return count;
}

void level_expiry_back(struct level *l, uint64_t number)
{
    struct page *p = level_page(l, number * PAGE_SLOTS);
    uint64_t earliest_ms = UINT64_MAX;
    if (!p || !p->live) return;
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++) {
        const struct slot *s = &slots[i];
        if (s->state == SLOT_READY && s->expires_ms && s->expires_ms < earliest_ms) earliest_ms = s->expires_ms;
    }
    level_expiry_move(l, p, earliest_ms);
    if (p->blocks) page_pack(p); /* The search for expired messages has unpacked every block. */
}
