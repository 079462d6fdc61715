#include "node/queue/machine/queues/page_span.h"

#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/field_delta.h"

/* The fields that change most often come first, so that the mask of changed fields usually takes one byte. */
enum field { BODY_BYTES, EARLIEST_MS, EXPIRING, INDEX_GAP, INDEX_SEGMENT, SEGMENT_PAIRS, COLUMNS = SPAN_FIELDS - 1 };

/* --- the format --- */

static void encode_page(struct buf *b, struct span_cursor *cursor, const struct page *p)
{
    uint64_t fields[SPAN_FIELDS] = {
        [BODY_BYTES] = p->bytes,
        [EARLIEST_MS] = p->earliest_ms,
        [EXPIRING] = p->expiring,
        /* An index follows its page's contents, so this gap is the same whatever the sizes of the messages are. */
        [INDEX_GAP] = (uint32_t)(p->index.offset - cursor->index_offset - p->segments[0].bytes),
        [INDEX_SEGMENT] = p->index.segment,
        [COLUMNS] = page_columns(p),
    };
    CHECK(p->paged_out);
    CHECK(p->segment_count == PAGE_FEW_SEGMENTS);
    CHECK(p->index.size == page_index_size(p));
    for (unsigned i = 0; i < PAGE_FEW_SEGMENTS; i++) {
        fields[SEGMENT_PAIRS + 2 * i] = p->segments[i].segment;
        fields[SEGMENT_PAIRS + 2 * i + 1] = p->segments[i].bytes;
    }
    field_delta_encode(b, cursor->fields, fields, SPAN_FIELDS);
    cursor->index_offset = p->index.offset;
}

static uint32_t at_most(struct reader *r, uint64_t value, uint32_t max)
{
    if (value > max) reader_fail(r);
    return r->failed ? 0 : (uint32_t)value;
}

uint64_t page_span_decode_next(struct reader *r, struct span_cursor *cursor, struct page *p)
{
    uint64_t *fields = cursor->fields;
    field_delta_decode(r, fields, SPAN_FIELDS);
    for (unsigned i = 0; i < PAGE_FEW_SEGMENTS; i++) {
        p->segments[i].segment = at_most(r, fields[SEGMENT_PAIRS + 2 * i], UINT32_MAX);
        p->segments[i].bytes = at_most(r, fields[SEGMENT_PAIRS + 2 * i + 1], UINT32_MAX);
    }
    p->bytes = fields[BODY_BYTES];
    p->expiring = (uint16_t)at_most(r, fields[EXPIRING], PAGE_SLOTS);
    page_set_columns(p, fields[COLUMNS], r);
    cursor->index_offset += at_most(r, fields[INDEX_GAP], UINT32_MAX) + p->segments[0].bytes;
    p->index =
        (struct location){at_most(r, fields[INDEX_SEGMENT], UINT32_MAX), cursor->index_offset, page_index_size(p)};
    return fields[EARLIEST_MS];
}

/* --- the cache --- */

static struct page *page_after(const struct page *first, uint32_t distance)
{
    return level_page(first->level, (first->number + distance) * PAGE_SLOTS);
}

static void note_segment(struct page_span *span, uint32_t id)
{
    for (size_t back = 1; back <= span->segment_count && back <= PAGE_FEW_SEGMENTS + 1; back++)
        if (span->segments[span->segment_count - back] == id) return;
    span->segments = mem_grow(span->segments, &span->segment_capacity, span->segment_count + 1, sizeof id);
    span->segments[span->segment_count++] = id;
}

void page_span_try_create(struct page *first, uint32_t count)
{
    struct span_cursor cursor = {0};
    CHECK(count);
    for (uint32_t i = 0; i < count; i++) {
        const struct page *p = page_after(first, i);
        if (!p || !p->paged_out || p->holes || p->span || p->segment_count > PAGE_FEW_SEGMENTS) return;
    }
    struct page_span *span = mem_alloc(sizeof *span);
    *span = (struct page_span){first->number, count};
    for (uint32_t i = 0; i < count; i++) {
        struct page *p = page_after(first, i);
        p->span = span;
        encode_page(&span->encoded, &cursor, p);
        note_segment(span, p->index.segment);
        for (unsigned s = 0; s < PAGE_FEW_SEGMENTS && p->segments[s].segment; s++)
            note_segment(span, p->segments[s].segment);
    }
}

void page_span_dissolve(struct page *p)
{
    struct page_span *span = p->span;
    if (!span) return;
    for (uint32_t i = 0; i < span->page_count; i++) {
        struct page *member = level_page(p->level, (span->first_page + i) * PAGE_SLOTS);
        CHECK(member->span == span);
        member->span = NULL;
    }
    buf_close(&span->encoded);
    mem_free(span->segments);
    mem_free(span);
}

bool page_span_is_evacuating(const struct page_span *span, const struct store *store)
{
    for (size_t i = 0; i < span->segment_count; i++)
        if (store_evacuating(store, span->segments[i])) return true;
    return false;
}

bool page_span_is_current(const struct page *first)
{
    struct span_cursor cursor = {0};
    struct buf now = {0};
    for (uint32_t i = 0; i < first->span->page_count; i++) {
        const struct page *p = page_after(first, i);
        if (p && p->paged_out && p->span == first->span) encode_page(&now, &cursor, p);
    }
    bool is_current = slice_equal(buf_slice(&now), buf_slice(&first->span->encoded));
    buf_close(&now);
    return is_current;
}
