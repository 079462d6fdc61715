/* The wall clocks of the other nodes, with which a node notices that its own is ahead after an outage
 * (docs/internals/decisions/0024-two-clocks.md). An offset is a wall time minus this node's monotonic time.
 *
 * Pure. A zeroed struct knows no clock. */
#ifndef WARREN_NODE_RUNTIME_ENGINE_PEER_CLOCKS_H
#define WARREN_NODE_RUNTIME_ENGINE_PEER_CLOCKS_H

#include <stdint.h>

enum {
    PEER_CLOCKS_MAX = 64,
    PEER_CLOCK_REPORT_MS = 5000,     /* between two reports of a node */
    PEER_CLOCK_VALID_MS = 60000,     /* A report is forgotten after this time. */
    PEER_CLOCK_TOLERANCE_MS = 60000, /* A smaller difference may come from a report that was delayed. */
};
#define PEER_CLOCK_NONE INT64_MAX

struct peer_clocks {
    struct peer_clock {
        int64_t offset_ms;
        uint64_t valid_until_ms;
    } nodes[PEER_CLOCKS_MAX];
};

/* Takes a node's report. An impossible node or time is ignored. */
void peer_clocks_note(struct peer_clocks *clocks, uint8_t node, uint64_t wall_ms, uint64_t now_ms);
/* Returns the lowest offset that at least half of the nodes do not exceed, if this node's is the highest. Returns
 * PEER_CLOCK_NONE without a valid report. */
int64_t peer_clocks_limit(const struct peer_clocks *clocks, uint64_t now_ms);
/* Returns `wall_ms`, or the time by the offset `limit_ms` if that is much earlier. */
uint64_t peer_clocks_cap(int64_t limit_ms, uint64_t wall_ms, uint64_t now_ms);

#endif
