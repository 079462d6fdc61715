#include "node/queue/machine/queues/timeline.h"

#include "base/check.h"
#include "base/mem.h"

enum { SPARE_MARKS = 2 };

/* Without a mark, its messages get the time of the one before, and they arrived before the next one. */
void timeline_thin(struct timeline *t, uint64_t oldest, uint64_t now_ms)
{
    uint32_t kept = 0;
    CHECK(t->marks || !t->count);
    for (uint32_t i = 0; i < t->count; i++) {
        const struct time_mark *next = i + 1 < t->count ? &t->marks[i + 1] : NULL;
        if (next && next->number <= oldest) continue;
        if (next && kept && next->ms - t->marks[kept - 1].ms <= time_mark_age_ms(next, now_ms) / AGE_PRECISION) continue;
        t->marks[kept++] = t->marks[i];
    }
    t->count = kept;
}

/* A quarter stays free, so that thinning takes a constant time for each mark. */
static void make_room(struct timeline *t)
{
    uint32_t wanted = t->count + t->count / 4 + SPARE_MARKS;
    if (t->capacity >= wanted) return;
    t->capacity = wanted + t->count / 4;
    t->marks = mem_realloc(t->marks, t->capacity * sizeof *t->marks);
}

void timeline_add(struct timeline *t, struct time_mark mark, uint64_t oldest)
{
    if (t->count == t->capacity) {
        timeline_thin(t, oldest, mark.ms);
        make_room(t);
    }
    CHECK(!t->count || t->marks[t->count - 1].number < mark.number);
    t->marks[t->count++] = mark;
}

void timeline_clear(struct timeline *t)
{
    mem_free(t->marks);
    *t = (struct timeline){0};
}

/* Returns the last mark that is not behind `number`. */
static uint32_t search(const struct timeline *t, uint64_t number)
{
    uint32_t low = 0, high = t->count;
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;
        if (t->marks[middle].number <= number) low = middle;
        else high = middle;
    }
    return low;
}

uint64_t timeline_age_ms(struct timeline *t, uint64_t number, uint64_t now_ms)
{
    uint32_t at = t->found;
    if (at >= t->count || number < t->marks[at].number || (at + 1 < t->count && number >= t->marks[at + 1].number)) {
        if (!t->count || number < t->marks[0].number) return AGE_UNKNOWN;
        at = t->found = search(t, number);
    }
    return time_mark_age_ms(&t->marks[at], now_ms);
}

void timeline_encode(const struct timeline *t, struct buf *b)
{
    struct time_mark previous = {0};
    buf_put_varint(b, t->count);
    for (uint32_t i = 0; i < t->count; previous = t->marks[i++]) {
        buf_put_varint(b, t->marks[i].number - previous.number);
        buf_put_varint(b, t->marks[i].ms - previous.ms);
    }
}

void timeline_decode(struct timeline *t, struct reader *r, uint64_t end, int64_t shift_ms)
{
    struct time_mark mark = {0};
    CHECK(!t->count);
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        uint64_t step = reader_varint(r);
        if (step >= end - mark.number || (t->count && !step)) reader_fail(r);
        mark.number += step;
        mark.ms += reader_varint(r);
        if (t->count == t->capacity) make_room(t);
        t->marks[t->count++] = (struct time_mark){mark.number, mark.ms + (uint64_t)shift_ms};
    }
}
