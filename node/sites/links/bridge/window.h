/* Chooses a link's prefetch count where the user has set none.
 *
 * A link moves one window of messages per round trip, so the window must exceed the rate times the round-trip time.
 * The round trip here is the shortest one seen, without any queueing. A slow network or a slow destination therefore
 * does not inflate the window.
 *
 * Pure. Thread: its bridge's. Lifetime: from window_init() on. */
#ifndef WARREN_NODE_LINKS_BRIDGE_WINDOW_H
#define WARREN_NODE_LINKS_BRIDGE_WINDOW_H

#include <stdint.h>

enum {
    WINDOW_MAX = UINT16_MAX,     /* messages; the largest prefetch count of AMQP 0-9-1 */
    WINDOW_BYTES_MAX = 24 << 20, /* The window grows no further than this, at the present average message size. */
    WINDOW_PERIOD_MIN_MS = 200,  /* over which the rate is measured; at least two round trips */
    WINDOW_SHRINK_MS = 5000,     /* for which the window must have been far too large before it shrinks */
};

/* What a link has done so far. */
struct window_sample {
    uint64_t now_ms;
    uint64_t messages, bytes;
};

struct window {
    uint32_t size, initial;
    struct window_sample period; /* at the start of the present period */
    uint64_t needed_ms;          /* when the window was last about the right size, or too small */
};

void window_init(struct window *w, uint32_t size, struct window_sample now);
/* Starts a new period, because the link has been waiting for something other than the network. */
void window_restart_period(struct window *w, struct window_sample now);
/* Returns the size that the window should have from now on. It never grows beyond `limit`. */
uint32_t window_update(struct window *w, struct window_sample now, uint64_t round_trip_ms, uint64_t limit);

#endif
