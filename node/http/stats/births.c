#include "node/http/stats/births.h"

#include <string.h>

#include "base/bisect.h"

/* One goes: that whose gap, filled by the next one, is the smallest beside its age. So what is old is coarse, and never
 * coarser than it is old. The first one stays: it stands for all that was there before. */
static void thin(struct births *b)
{
    uint64_t now_ms = b->items[b->count - 1].at_ms;
    size_t victim = 1;
    double least = 0;
    for (size_t i = 1; i + 1 < b->count; i++) {
        uint64_t gap_ms = b->items[i + 1].at_ms - b->items[i - 1].at_ms;
        double share = (double)gap_ms / (double)(now_ms - b->items[i].at_ms + 1);
        if (i > 1 && share >= least) continue;
        least = share;
        victim = i;
    }
    b->count--;
    memmove(&b->items[victim], &b->items[victim + 1], (b->count - victim) * sizeof *b->items);
}

void births_note(struct births *b, uint64_t last, uint64_t at_ms)
{
    if (b->count && b->items[b->count - 1].last >= last) return;
    if (b->count == BIRTHS_MAX) thin(b);
    b->items[b->count++] = (struct birth){last, at_ms};
}

uint64_t births_of(const struct births *b, uint64_t number)
{
    size_t low = BISECT(i, 0, b->count, b->items[i].last < number);
    return low < b->count ? b->items[low].at_ms : 0;
}
