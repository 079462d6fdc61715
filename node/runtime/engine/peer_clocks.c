#include "node/runtime/engine/peer_clocks.h"

#include <stdlib.h>

enum { WALL_BITS = 48, JITTER_MS = 2000 };

void peer_clocks_note(struct peer_clocks *clocks, uint8_t node, uint64_t wall_ms, uint64_t now_ms)
{
    if (node >= PEER_CLOCKS_MAX || !wall_ms || wall_ms >> WALL_BITS) return;
    struct peer_clock *peer = &clocks->nodes[node];
    int64_t offset_ms = (int64_t)(wall_ms - now_ms);
    /* A group would take the varying delay of the reports for steps of the clock, and never trust it. */
    if (!peer->valid_until_ms || llabs(offset_ms - peer->offset_ms) > JITTER_MS) peer->offset_ms = offset_ms;
    peer->valid_until_ms = now_ms + PEER_CLOCK_VALID_MS;
}

static int compare(const void *left, const void *right)
{
    int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;
    return (a > b) - (a < b);
}

int64_t peer_clocks_limit(const struct peer_clocks *clocks, uint64_t now_ms)
{
    int64_t offsets[PEER_CLOCKS_MAX];
    size_t count = 0;
    for (unsigned node = 0; node < PEER_CLOCKS_MAX; node++)
        if (now_ms < clocks->nodes[node].valid_until_ms) offsets[count++] = clocks->nodes[node].offset_ms;
    if (!count) return PEER_CLOCK_NONE;
    qsort(offsets, count, sizeof *offsets, compare);
    return offsets[count / 2];
}

uint64_t peer_clocks_cap(int64_t limit_ms, uint64_t wall_ms, uint64_t now_ms)
{
    if ((int64_t)(wall_ms - now_ms) - PEER_CLOCK_TOLERANCE_MS <= limit_ms) return wall_ms;
    return now_ms + (uint64_t)limit_ms;
}
