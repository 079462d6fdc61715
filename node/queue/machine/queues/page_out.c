/* Pages that leave memory and come back: which may, the index of places that is left of one, reading it back. */
#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/page_blocks.h"
#include "node/queue/machine/queues/page_salvage.h"
#include "node/queue/machine/queues/page_span.h"
#include "replication/store/damage.h"

enum { PAGES_AHEAD = 8 /* a few entries of a fast consumer */ };
enum { COLUMN_KEY = 1, COLUMN_TAG = 2 };

bool page_may_go_out(const struct page *p)
{
    return !p->touched && !p->paged_out && p->count && p->ready == p->live && (p->holes || p->live == PAGE_SLOTS);
}

void page_reset_segments(struct page *p, unsigned count)
{
    CHECK(count <= PAGE_SLOTS);
    if (p->segments != p->few_segments) mem_free(p->segments);
    memset(p->few_segments, 0, sizeof p->few_segments);
    p->segments = count > PAGE_FEW_SEGMENTS ? mem_zalloc(count * sizeof *p->segments) : p->few_segments;
    p->segment_count = count > PAGE_FEW_SEGMENTS ? (uint16_t)count : PAGE_FEW_SEGMENTS;
}

static bool note_segments(struct page *p, const struct location *places, bool may_be_wide)
{
    struct page_segment found[PAGE_SLOTS];
    unsigned count = 0;
    CHECK(p->holes || p->count == PAGE_SLOTS);
    CHECK(!p->blocks);
    p->bytes = 0;
    for (uint16_t i = 0; i < p->count; i++) {
        if (p->slots[i].state == SLOT_GONE) continue;
        unsigned after = count;
        while (after && found[after - 1].segment != places[i].segment) after--;
        if (!places[i].segment || (!after && count == PAGE_FEW_SEGMENTS && !may_be_wide)) return false;
        if (!after) found[(after = ++count) - 1] = (struct page_segment){places[i].segment};
        found[after - 1].bytes += places[i].size;
        p->bytes += p->slots[i].content.body;
    }
    page_reset_segments(p, count);
    memcpy(p->segments, found, count * sizeof *found);
    return true;
}

bool page_encode_index(struct page *p, const struct location *places, bool may_be_wide, struct buf *b)
{
    if (!note_segments(p, places, may_be_wide)) return false;
    for (unsigned offset = 0; offset < PAGE_SLOTS; offset++) {
        static const uint8_t hole[PAGE_INDEX_SIZE_MAX / PAGE_SLOTS];
        if (page_is_hole(p, offset)) {
            buf_put(b, hole, page_index_size(p) / PAGE_SLOTS);
            continue;
        }
        unsigned i = offset - p->base;
        struct location w = places[i];
        buf_put_le32(b, w.segment);
        buf_put_le32(b, w.offset);
        buf_put_le32(b, w.size);
        buf_put_le32(b, p->slots[i].content.body);
        if (p->expiring) buf_put_le64(b, p->slots[i].expires_ms);
        if (p->keyed) buf_put_le64(b, p->keys ? p->keys[offset] : 0);
        if (p->tagged) buf_put_le32(b, p->tags ? p->tags[offset] : 0);
    }
    return true;
}

void page_write_index(struct page *p, const struct location *places, bool may_be_wide, struct checkpoint *c,
                      struct store *store)
{
    struct buf b = {0};
    if (p->index.segment || !page_may_go_out(p)) return;
    if (!page_encode_index(p, places, may_be_wide, &b)) {
        page_drop_index(p, store);
        return;
    }
    p->index = checkpoint_add_raw(c, buf_slice(&b));
    store_retain_bytes(store, p->index.segment, p->index.size);
    buf_close(&b);
}

void page_drop_index(struct page *p, struct store *store)
{
    mem_free(p->holes);
    p->holes = NULL;
    if (!p->index.segment) return;
    page_span_dissolve(p);
    store_release_bytes(store, p->index.segment, p->index.size);
    p->index = (struct location){0};
}

void page_out(struct page *p)
{
    CHECK(page_may_go_out(p));
    CHECK(!p->orphan);
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++) {
        level_memory_drop(p->level, &slots[i]);
        blob_unref(slots[i].content.blob);
    }
    page_free_slots(p);
    p->paged_out = true;
    p->level->slots_out += p->live;
}

static void allocate_slots(struct page *p)
{
    CHECK(p->paged_out);
    CHECK(!p->slots);
    p->slots = mem_zalloc(PAGE_SLOTS * sizeof *p->slots);
    if (p->keyed) p->keys = mem_zalloc(PAGE_SLOTS * sizeof *p->keys);
    if (p->tagged) p->tags = mem_zalloc(PAGE_SLOTS * sizeof *p->tags);
    p->base = 0;
    p->count = p->capacity = PAGE_SLOTS;
}

void page_note_in(struct page *p, struct store *store)
{
    CHECK(p->slots);
    CHECK(p->level->slots_out >= p->live);
    p->paged_out = p->read_ahead = false;
    p->level->slots_out -= p->live;
    page_drop_index(p, store);
    if (p->level->packs) page_pack(p);
}

bool page_read_locations(const struct page *p, struct store *store, struct location locations[static PAGE_SLOTS])
{
    uint8_t bytes[PAGE_INDEX_SIZE_MAX];
    struct err err;
    uint32_t item = p->index.size / PAGE_SLOTS;
    CHECK(p->paged_out);
    if (store_read_now(store, p->index.segment, p->index.offset, bytes, p->index.size, &err)) return false;
    for (unsigned i = 0; i < PAGE_SLOTS; i++) {
        struct reader r = reader_of(slice_of(bytes + (size_t)i * item, item));
        locations[i].segment = reader_le32(&r);
        locations[i].offset = reader_le32(&r);
        locations[i].size = reader_le32(&r);
    }
    return true;
}

bool page_locations(const struct page *p, struct store *store, struct location locations[static PAGE_SLOTS])
{
    if (p->paged_out) return page_read_locations(p, store, locations);
    memset(locations, 0, PAGE_SLOTS * sizeof *locations);
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++)
        if (slots[i].state != SLOT_GONE) locations[p->base + i] = slots[i].content.where;
    return true;
}

bool page_may_have_tag(const struct page *p, struct store *store, uint32_t tag)
{
    uint8_t bytes[PAGE_INDEX_SIZE_MAX];
    uint32_t item = p->index.size / PAGE_SLOTS;
    CHECK(p->paged_out);
    if (!p->tagged) return false;
    if (store_read_now(store, p->index.segment, p->index.offset, bytes, p->index.size, &(struct err){0})) return true;
    for (uint32_t end = item; end <= p->index.size; end += item) {
        struct reader r = reader_of(slice_of(bytes + end - PAGE_INDEX_TAG, PAGE_INDEX_TAG));
        if (reader_le32(&r) == tag) return true;
    }
    return false;
}

bool page_decode_index(struct page *p, const struct store *store, const uint8_t *bytes)
{
    CHECK(p->paged_out && p->index.size == page_index_size(p));
    allocate_slots(p);
    struct reader r = reader_of(slice_of(bytes, p->index.size));
    uint64_t bytes_left = p->bytes;
    uint16_t expiring_left = p->expiring;
    bool stored = true;
    for (uint16_t i = 0; i < PAGE_SLOTS; i++) {
        struct slot *s = &p->slots[i];
        if (page_is_hole(p, i)) {
            reader_bytes(&r, p->index.size / PAGE_SLOTS);
            continue;
        }
        s->state = SLOT_READY;
        s->content.where.segment = reader_le32(&r);
        s->content.where.offset = reader_le32(&r);
        s->content.where.size = s->content.size = reader_le32(&r);
        s->content.body = reader_le32(&r);
        stored &= store_has(store, s->content.where);
        bytes_left -= s->content.body;
        if (p->expiring) s->expires_ms = reader_le64(&r);
        if (p->keyed) p->keys[i] = reader_le64(&r);
        if (p->tagged) p->tags[i] = reader_le32(&r);
        expiring_left -= s->expires_ms != 0;
    }
    return !bytes_left && !expiring_left && stored;
}

bool page_read_slots(struct page *p, struct store *store, struct err *err)
{
    uint8_t bytes[PAGE_INDEX_SIZE_MAX];
    CHECK(p->index.size <= sizeof bytes);
    if (store_read_now(store, p->index.segment, p->index.offset, bytes, p->index.size, err)) return false;
    if (!page_decode_index(p, store, bytes)) {
        err_set(err, ERR_CORRUPT, "segment %u: the index at offset %u belongs to another page", p->index.segment,
                p->index.offset);
        page_free_slots(p);
        return false;
    }
    return true;
}

bool page_try_in(struct page *p, struct store *store, struct err *err)
{
    if (!page_read_slots(p, store, err)) return false;
    page_note_in(p, store);
    return true;
}

/* The placeholders agree with the page's totals, so the machine's counts stay right. They have no content. */
void page_in(struct page *p, struct store *store)
{
    struct err err;
    if (page_try_in(p, store, &err)) return;
    if (page_salvage(p, store)) return;
    store_lose_state(store, &err);
    allocate_slots(p);
    for (uint16_t i = 0, made = 0; i < PAGE_SLOTS; i++) {
        if (page_is_hole(p, i)) continue;
        p->slots[i].state = SLOT_READY;
        p->slots[i].content.body = (uint32_t)(p->bytes / p->live + (made < p->bytes % p->live));
        p->slots[i].expires_ms = made++ < p->expiring ? p->earliest_ms : 0;
    }
    page_note_in(p, store);
    CHECK(!p->paged_out);
}

void page_read_ahead(const struct page *p, struct store *store)
{
    for (uint64_t number = p->number + 1; number <= p->number + PAGES_AHEAD; number++) {
        struct page *next = level_page(p->level, number * PAGE_SLOTS);
        if (!next || !next->paged_out || next->read_ahead) continue;
        next->read_ahead = true;
        store_read_hint(store, next->index.segment, next->index.offset, next->index.size);
    }
}

uint32_t page_index_size(const struct page *p)
{
    return PAGE_SLOTS * ((p->expiring ? PAGE_INDEX_ITEM_TIMED : PAGE_INDEX_ITEM) + (p->keyed ? PAGE_INDEX_KEY : 0) +
                         (p->tagged ? PAGE_INDEX_TAG : 0));
}

uint8_t page_columns(const struct page *p)
{
    return (p->keyed ? COLUMN_KEY : 0) | (p->tagged ? COLUMN_TAG : 0);
}

void page_set_columns(struct page *p, uint64_t columns, struct reader *r)
{
    if (columns > (COLUMN_KEY | COLUMN_TAG)) reader_fail(r);
    p->keyed = columns & COLUMN_KEY;
    p->tagged = columns & COLUMN_TAG;
}

void page_release_out(struct page *p, struct store *store)
{
    CHECK(p->paged_out);
    for (unsigned i = 0; i < p->segment_count; i++)
        if (p->segments[i].segment) store_release_bytes(store, p->segments[i].segment, p->segments[i].bytes);
}
