/* The highest sequence of each producer that a link has taken from its source.
 *
 * A Warren destination drops a message whose sequence is not above its producer's last one. A source can deliver out
 * of order, because of priorities or because another consumer has returned a message. The link must notice that, or
 * the destination would confirm and drop a message that it has never had.
 *
 * Pure. Thread: its bridge's. Lifetime: a zeroed struct .. sequences_close(). */
#ifndef WARREN_NODE_LINKS_BRIDGE_SEQUENCES_H
#define WARREN_NODE_LINKS_BRIDGE_SEQUENCES_H

#include "base/map.h"

enum { SEQUENCES_PRODUCERS_MAX = 1 << 14 /* as many as a queue remembers */ };

struct sequences {
    struct map_u64 recent, older; /* producer -> uint64_t. When `recent` is full, it replaces `older`. */
};

void sequences_close(struct sequences *s);
/* Records a message. Returns true if a higher sequence of its producer was recorded before. */
bool sequences_is_late(struct sequences *s, uint64_t producer, uint64_t sequence);

#endif
