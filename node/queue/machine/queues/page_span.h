/* Spans keep the checkpoints of a deep queue cheap.
 *
 * Every manifest lists all pages, and a billion messages have a million. A span is a sequence of paged-out pages that is
 * encoded once, in a few bytes per page. Later checkpoints copy these bytes without visiting the pages. A span is only a
 * cache: it is dissolved before any of its pages changes, and replicas need not have the same spans.
 *
 * Thread: the machine's. A span belongs to its pages. The format is in docs/internals/formats/manifest.md. */
#ifndef WARREN_NODE_QUEUE_PAGE_SPAN_H
#define WARREN_NODE_QUEUE_PAGE_SPAN_H

#include "node/queue/machine/queues/page.h"

enum { SPAN_PAGES = 256, SPAN_FIELDS = 6 + 2 * PAGE_FEW_SEGMENTS };

struct page_span {
    uint64_t first_page;
    uint32_t page_count;
    struct buf encoded;
    uint32_t *segments; /* that hold the contents and indexes of its pages; an ID can occur more than once */
    size_t segment_count, segment_capacity;
};

/* What the next page of a span is compared with. It begins as zeros. */
struct span_cursor {
    uint64_t fields[SPAN_FIELDS];
    uint32_t index_offset;
};

/* Makes a span of `count` pages from `first` on, if they are all paged out, without holes, not wide, and in no span. */
void page_span_try_create(struct page *first, uint32_t count);
/* Frees the span of `p`, if it has one. */
void page_span_dissolve(struct page *p);
/* Returns whether the running checkpoint rewrites a segment that the span refers to. */
bool page_span_is_evacuating(const struct page_span *span, const struct store *store);
/* Returns whether the span of `first` still describes its pages. */
bool page_span_is_current(const struct page *first);
/* Reads the next page of a span into `p`, and returns its earliest expiry. Fails the reader on an impossible value. */
uint64_t page_span_decode_next(struct reader *r, struct span_cursor *cursor, struct page *p);

#endif
