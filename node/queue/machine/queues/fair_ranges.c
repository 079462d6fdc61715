#include "node/queue/machine/queues/fair_ranges.h"

#include "base/bisect.h"
#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/page.h"

/* A smaller gap contains no whole page, so searching it never reads an index in vain. */
enum { GAP_MIN = PAGE_SLOTS };
/* While a lane has room for more ranges, only gaps whose tags fit into a few cache lines are closed. */
enum { GAP_NEAR = 64 };

void fair_ranges_close(struct fair_ranges *s)
{
    mem_free(s->items);
    *s = (struct fair_ranges){0};
}

void fair_ranges_append(struct fair_ranges *s, struct fair_range range)
{
    CHECK(range.first < range.end);
    if (s->tail == s->capacity && s->head > s->capacity / 4) {
        s->tail -= s->head;
        memmove(s->items, s->items + s->head, s->tail * sizeof range);
        s->head = 0;
    }
    s->items = mem_grow(s->items, &s->capacity, s->tail + 1, sizeof range);
    s->items[s->tail++] = range;
}

size_t fair_ranges_find(const struct fair_ranges *s, uint64_t number)
{
    size_t low = s->head, high = s->tail;
    if (low == high || s->items[low].end > number) return low;
    if (++low == high || s->items[low].end > number) return low; /* A delivery has used up the first range. */
    return BISECT(i, low, high, s->items[i].end <= number);
}

static void merge_closest(struct fair_ranges *s, size_t count)
{
    CHECK(count);
    for (uint64_t gap = GAP_MIN; s->tail - s->head > count; gap *= 2) {
        size_t last = s->head, excess = s->tail - s->head - count;
        for (size_t i = s->head + 1; i < s->tail; i++) {
            bool merges = excess && s->items[i].first - s->items[last].end < gap;
            if (merges) s->items[last].end = s->items[i].end;
            else s->items[++last] = s->items[i];
            excess -= merges;
        }
        s->tail = last + 1;
    }
}

/* A requeued message usually belongs near the head, where its delivery has left space. */
static void insert(struct fair_ranges *s, size_t at, struct fair_range range)
{
    size_t before = at - s->head, after = s->tail - at;
    if (s->head && before < after) {
        s->head--;
        memmove(s->items + s->head, s->items + s->head + 1, before * sizeof range);
    } else {
        fair_ranges_append(s, range);
        memmove(s->items + s->tail - after, s->items + s->tail - after - 1, after * sizeof range);
    }
    s->items[s->head + before] = range;
}

void fair_ranges_add(struct fair_ranges *s, uint64_t number, size_t count_max)
{
    bool is_newest = s->head == s->tail || s->items[s->tail - 1].end <= number;
    size_t at = is_newest ? s->tail : fair_ranges_find(s, number);
    if (at < s->tail && s->items[at].first <= number) return;
    if (at > s->head && number - s->items[at - 1].end < GAP_NEAR) s->items[at - 1].end = number + 1;
    else if (at < s->tail && s->items[at].first - number < GAP_NEAR) s->items[at].first = number;
    else insert(s, at, (struct fair_range){number, number + 1});
    if (s->tail - s->head > count_max) merge_closest(s, count_max * 3 / 4);
}

void fair_ranges_trim(struct fair_ranges *s, uint64_t number)
{
    s->head = fair_ranges_find(s, number);
    if (s->head < s->tail && s->items[s->head].first < number) s->items[s->head].first = number;
}

void fair_ranges_encode(const struct fair_ranges *s, struct buf *b)
{
    uint64_t last = 0;
    buf_put_varint(b, s->tail - s->head);
    for (size_t i = s->head; i < s->tail; i++) {
        CHECK(s->items[i].first >= last);
        buf_put_varint(b, s->items[i].first - last);
        buf_put_varint(b, s->items[i].end - s->items[i].first);
        last = s->items[i].end;
    }
}

void fair_ranges_decode(struct fair_ranges *s, struct reader *r, uint64_t end)
{
    uint64_t last = 0;
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        uint64_t gap = reader_varint(r);
        uint64_t length = reader_varint(r);
        if (!length || gap > end - last || length > end - last - gap) reader_fail(r);
        else fair_ranges_append(s, (struct fair_range){last + gap, last + gap + length});
        last += gap + length;
    }
}
