/* The cuts through which a cluster's data has passed (docs/internals/decisions/0041-histories.md).
 *
 * A backup or a standby has the state at one cut. If that cut is in a cluster's history, the cluster continues that
 * state, and may replace it. The history is part of the meta group's state, so a standby and a restored cluster inherit
 * it. Cut IDs start at random numbers, so two clusters that continue the same state get different histories.
 *
 * Pure. A zeroed struct is an empty history, and needs no cleanup. */
#ifndef WARREN_NODE_CLUSTER_META_CUT_HISTORY_H
#define WARREN_NODE_CLUSTER_META_CUT_HISTORY_H

#include "base/buf.h"
#include "base/reader.h"

/* Each leader of the meta group that takes cuts adds one range. Beyond this number, the oldest is forgotten. */
enum { CUT_HISTORY_RANGES_MAX = 1024 };

struct cut_range {
    uint32_t timeline;
    uint64_t first, last;
};

struct cut_history {
    uint32_t count;
    struct cut_range ranges[CUT_HISTORY_RANGES_MAX]; /* oldest first */
};

/* Appends a cut, which must not be 0. */
void cut_history_add(struct cut_history *h, uint32_t timeline, uint64_t cut);
/* Returns whether the cut is in the history, or is older than all that a full history remembers. */
bool cut_history_contains(const struct cut_history *h, uint32_t timeline, uint64_t cut);
/* Returns the newest range, which is zeroed if the history is empty. */
struct cut_range cut_history_last(const struct cut_history *h);
/* Returns whether the history goes on after this cut. */
bool cut_history_has_later(const struct cut_history *h, uint32_t timeline, uint64_t cut);
/* Forgets the cuts after this one, because some of their data is lost. */
void cut_history_truncate(struct cut_history *h, uint32_t timeline, uint64_t cut);

/* An empty history has no bytes. Decoding reads to the end of `r`, and fails it if the bytes are malformed. */
void cut_history_encode(const struct cut_history *h, struct buf *out);
void cut_history_decode(struct cut_history *h, struct reader *r);

#endif
