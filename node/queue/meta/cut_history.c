#include "node/queue/meta/cut_history.h"

#include "base/check.h"
#include "router/site.h"

/* A demoted site takes cuts for backups, which its successor never sees. They have the same data as the final cut, and
 * continue the last range. The cuts of any other history start at a random number, so they are much further away. */
enum { DEMOTED_CUTS_MAX = 4096 };

static bool starts_after(const struct cut_range *range, uint32_t timeline, uint64_t cut)
{
    return range->timeline != timeline ? range->timeline > timeline : range->first > cut;
}

void cut_history_add(struct cut_history *h, uint32_t timeline, uint64_t cut)
{
    CHECK(cut);
    struct cut_range *last = h->count ? &h->ranges[h->count - 1] : NULL;
    if (last && last->timeline == timeline && last->last == cut - 1) {
        last->last = cut;
        return;
    }
    if (h->count == CUT_HISTORY_RANGES_MAX) memmove(h->ranges, h->ranges + 1, --h->count * sizeof *h->ranges);
    h->ranges[h->count++] = (struct cut_range){timeline, cut, cut};
}

bool cut_history_contains(const struct cut_history *h, uint32_t timeline, uint64_t cut)
{
    for (const struct cut_range *range = h->ranges, *end = range + h->count; range < end; range++) {
        if (range->timeline != timeline || cut < range->first) continue;
        bool precedes_final = range + 1 < end && range[1].timeline == timeline && range[1].first == SITE_FINAL_CUT;
        if (cut <= range->last || (precedes_final && cut - range->last <= DEMOTED_CUTS_MAX)) return true;
    }
    return h->count == CUT_HISTORY_RANGES_MAX && starts_after(&h->ranges[0], timeline, cut);
}

struct cut_range cut_history_last(const struct cut_history *h)
{
    return h->count ? h->ranges[h->count - 1] : (struct cut_range){0};
}

bool cut_history_has_later(const struct cut_history *h, uint32_t timeline, uint64_t cut)
{
    struct cut_range last = cut_history_last(h);
    return last.timeline != timeline ? last.timeline > timeline : last.last > cut;
}

void cut_history_truncate(struct cut_history *h, uint32_t timeline, uint64_t cut)
{
    while (h->count && starts_after(&h->ranges[h->count - 1], timeline, cut)) h->count--;
    if (h->count && cut_history_has_later(h, timeline, cut)) h->ranges[h->count - 1].last = cut;
    CHECK(!cut_history_has_later(h, timeline, cut));
}

void cut_history_encode(const struct cut_history *h, struct buf *out)
{
    for (const struct cut_range *range = h->ranges; range < h->ranges + h->count; range++) {
        buf_put_le32(out, range->timeline);
        buf_put_le64(out, range->first);
        buf_put_le64(out, range->last);
    }
}

void cut_history_decode(struct cut_history *h, struct reader *r)
{
    for (h->count = 0; reader_left(r) && !r->failed;) {
        struct cut_range range = {.timeline = reader_le32(r)};
        range.first = reader_le64(r);
        range.last = reader_le64(r);
        if (!range.first || range.first > range.last || h->count == CUT_HISTORY_RANGES_MAX) reader_fail(r);
        else h->ranges[h->count++] = range;
    }
}
