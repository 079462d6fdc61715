/* Message groups, fair keys, selectors and TTLs take messages from the middle of a queue. The pages that they leave behind
 * can still be paged out (page.h). */
#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/page.h"

static void add_hole(struct page *p, uint64_t offset)
{
    CHECK(offset < PAGE_SLOTS);
    if (!p->holes) p->holes = mem_zalloc(PAGE_SLOTS / 8);
    p->holes[offset / 8] |= (uint8_t)(1U << offset % 8);
}

void page_note_holes(struct page *p)
{
    uint64_t first = p->number * PAGE_SLOTS;
    CHECK(!p->paged_out);
    CHECK(p->live);
    if (p->index.segment || p->live == PAGE_SLOTS || p->ready != p->live) return;
    if (first + PAGE_SLOTS > p->level->next) return;
    for (const struct slot *s = p->slots; s < p->slots + p->count; s++)
        if (s->state != SLOT_GONE && (s->redelivered || s->delivery_count)) return;
    for (int offset = 0; offset < PAGE_SLOTS; offset++)
        if (offset < p->base || offset >= p->base + p->count || p->slots[offset - p->base].state == SLOT_GONE)
            add_hole(p, (uint64_t)offset);
    p->touched = false;
}

/* The lengths of runs of messages and of holes alternate. */
void page_encode_holes(const struct page *p, struct buf *b)
{
    bool is_hole = false;
    for (unsigned offset = 0; offset < PAGE_SLOTS; is_hole = !is_hole) {
        unsigned first = offset;
        unsigned same = is_hole ? UINT8_MAX : 0;
        if (!p->holes) offset = PAGE_SLOTS;
        while (offset < PAGE_SLOTS && page_is_hole(p, offset) == is_hole)
            offset += p->holes[offset / 8] == same ? 8 - offset % 8 : 1;
        buf_put_varint(b, offset - first);
    }
}

uint16_t page_decode_holes(struct page *p, struct reader *r)
{
    uint16_t messages = 0;
    bool is_hole = false;
    CHECK(!p->holes);
    for (uint64_t offset = 0; offset < PAGE_SLOTS && !r->failed; is_hole = !is_hole) {
        uint64_t length = reader_varint(r);
        if (length > PAGE_SLOTS - offset) reader_fail(r);
        for (uint64_t i = 0; is_hole && i < length && !r->failed; i++) add_hole(p, offset + i);
        if (!is_hole) messages += (uint16_t)length;
        offset += length;
    }
    if (!messages) reader_fail(r);
    return messages;
}
