/* The text of the reply to COMMAND_SEEK: a fork point, a restart point, and the gaps in the stream's offsets.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_SEEK_REPLY_H
#define WARREN_NODE_QUEUE_SEEK_REPLY_H

#include "base/reader.h"
#include "node/queue/machine/fork_point.h"
#include "node/queue/machine/offset_gaps.h"

/* Returns the part of `text` before the gaps. */
static inline struct slice seek_reply_points(struct slice text)
{
    size_t size = sizeof(struct fork_point) + sizeof(struct restart_point);
    return slice_of(text.data, text.size < size ? text.size : size);
}

/* Returns one gap that ends with the last one, and has as many offsets as all gaps have from `first` on. */
static inline struct offset_gap seek_reply_join_gaps(struct slice text, uint64_t first)
{
    struct offset_gap gap = {0};
    uint64_t count = 0;
    size_t skipped = seek_reply_points(text).size;
    if (skipped == text.size) return gap;
    for (struct reader r = reader_of(slice_of(text.data + skipped, text.size - skipped));
         reader_left(&r) >= sizeof gap;) {
        gap.first = reader_le64(&r);
        gap.end = reader_le64(&r);
        count += offset_gap_overlap(gap, first, UINT64_MAX);
    }
    return (struct offset_gap){gap.end - count, gap.end};
}

#endif
