#include "node/sites/links/bridge/window.h"
#include "base/u64.h"

#include <stdbool.h>

enum {
    HEADROOM = 4, /* the window, as a multiple of the messages per round trip */
    TOO_LARGE = 16,
};

void window_init(struct window *w, uint32_t size, struct window_sample now)
{
    *w = (struct window){.size = size, .initial = size, .period = now, .needed_ms = now.now_ms};
}

void window_restart_period(struct window *w, struct window_sample now)
{
    w->period = now;
}

uint32_t window_update(struct window *w, struct window_sample now, uint64_t round_trip_ms, uint64_t limit)
{
    uint64_t elapsed_ms = now.now_ms - w->period.now_ms;
    if (elapsed_ms < WINDOW_PERIOD_MIN_MS || elapsed_ms < 2 * round_trip_ms) return w->size;
    uint64_t messages = now.messages - w->period.messages, bytes = now.bytes - w->period.bytes;
    uint64_t per_round_trip = u64_min(messages * round_trip_ms / elapsed_ms, w->size);
    uint64_t wanted = u64_min(u64_min(per_round_trip * HEADROOM, WINDOW_MAX), limit);
    if (bytes) wanted = u64_min(wanted, messages * WINDOW_BYTES_MAX / bytes);
    if (wanted < w->initial) wanted = w->initial;
    w->period = now;
    if (per_round_trip * TOO_LARGE >= w->size) w->needed_ms = now.now_ms;
    /* A change replaces the consumer, which takes a round trip or two, so a small gain is not worth it. */
    bool grows = wanted >= w->size + w->size / 2;
    if (grows || now.now_ms >= w->needed_ms + WINDOW_SHRINK_MS) {
        w->size = (uint32_t)wanted;
        w->needed_ms = now.now_ms;
    }
    return w->size;
}
