/* The offsets that a stream has left out after its forks, because lost messages may have had them
 * (docs/internals/decisions/0053-numbers-after-a-fork.md). A gap always ends at the first message of a stream segment.
 *
 * Thread: the machine's. A zeroed list is empty. */
#ifndef WARREN_NODE_QUEUE_OFFSET_GAPS_H
#define WARREN_NODE_QUEUE_OFFSET_GAPS_H

#include <stddef.h>
#include <stdint.h>

/* The least number of offsets in a gap. All replicas must agree on it. */
#define OFFSET_GAP_MIN (UINT64_C(1) << 32)

struct queue_machine;

struct offset_gap {
    uint64_t first, end;
};

struct offset_gaps {
    struct offset_gap *items; /* oldest first */
    size_t count, capacity;
};

/* Returns how many offsets from `first` up to, but without, `end` are in the gap. */
static inline uint64_t offset_gap_overlap(struct offset_gap gap, uint64_t first, uint64_t end)
{
    if (first < gap.first) first = gap.first;
    if (end > gap.end) end = gap.end;
    return end > first ? end - first : 0;
}

/* Returns how many offsets from `first` up to, but without, `end` are in no gap. The range may be empty or reversed. */
uint64_t offset_gaps_count_messages(const struct offset_gaps *gaps, uint64_t first, uint64_t end);
/* Returns the end of the gap that has `offset`, or `offset` if it is in none. */
uint64_t offset_gaps_skip(const struct offset_gaps *gaps, uint64_t offset);

/* Returns the gaps of a queue's stream, which are borrowed until the next entry. Without a stream, there are none. */
const struct offset_gaps *queue_machine_offset_gaps(const struct queue_machine *m, uint64_t queue);
/* Returns the lowest offset from which a reader misses no deleted message. It can be in the gap before the oldest
 * message. The queue must have a stream. */
uint64_t queue_machine_start_offset(const struct queue_machine *m, uint64_t queue);
/* Returns the offset that a message would get now. It is above the stream's end from a fork until the next message. The
 * queue must have a stream. */
uint64_t queue_machine_append_offset(const struct queue_machine *m, uint64_t queue);

#endif
