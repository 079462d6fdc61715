/* The messages that fit a delivery window (window.h). A port and its Raft group must agree on them. Pure. */
#ifndef WARREN_NODE_QUEUE_MACHINE_WINDOW_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_WINDOW_LIMIT_H

#include "base/u64.h"

/* Each delivery takes this much of a window besides its content. Its frames and its records in the queue, the port and the
 * session need far more memory than a tiny message. */
enum { WINDOW_DELIVERY_BYTES = 512 };

/* Returns the size of the largest message that needs no larger window than this. */
static inline uint64_t window_message_bytes_max(uint64_t window_bytes)
{
    enum { EXCESS_WINDOWS_MAX = 3, EXCESS_BYTES_MAX = 128 << 10 };
    return window_bytes + u64_min(EXCESS_WINDOWS_MAX * window_bytes, EXCESS_BYTES_MAX);
}

#endif
