/* The stream segments that hold a stream or a trace. Their bytes are in the store; this list is what replicas agree on.
 *
 * Thread: the machine's. A zeroed list is empty. */
#ifndef WARREN_NODE_QUEUE_SEGMENT_LIST_H
#define WARREN_NODE_QUEUE_SEGMENT_LIST_H

#include "base/buf.h"
#include "base/reader.h"
#include "node/queue/machine/offset_gaps.h"
#include "replication/store/run.h"

/* A segment holds at most this share of what is retained, by size and by age. All replicas must agree on it. */
enum { LOG_RUN_SHARE = 8 };

struct log_run {
    struct run *run;
    uint64_t record_end_ms; /* 1 above its highest run_line_record_ms(); 0 if it has no Kafka batch */
    uint64_t removed;       /* its offsets without a message, from the list's start on */
    bool has_gaps;          /* If the list starts within such a segment, `removed` may be too low. */
    uint64_t number;
    uint64_t first;                         /* offset */
    uint64_t first_ms, last_ms;             /* elapsed time of its first and last batch, for retention */
    uint64_t first_stamp_ms, last_stamp_ms; /* their timestamps, which may step back from one run to the next */
};

struct segment_list {
    struct log_run *runs; /* oldest first */
    size_t count, capacity;
    uint64_t next;   /* the offset of the next message; it stays when all segments are deleted */
    uint64_t newest; /* the offset of the first message of the last batch */
    uint64_t bytes;
    uint64_t removed; /* the sum of its segments' */
    uint64_t start; /* Messages before this offset are deleted, even if their segment is still there. */
    struct offset_gaps gaps; /* A trace has none. */
};

struct queue_machine;

/* Returns the offset of the oldest message, or `next` if there is none. */
uint64_t segment_list_first(const struct segment_list *l);
/* Returns the number of messages. */
uint64_t segment_list_length(const struct segment_list *l);
/* Returns the number of messages in the segment with this index. */
uint64_t segment_list_messages_in(const struct segment_list *l, size_t at);
/* Returns the segment that has the offset, or the next one if it is deleted or in a gap. NULL if it is not written yet. */
const struct log_run *segment_list_find(const struct segment_list *l, uint64_t offset);
/* Deletes the oldest segment. The list must not be empty. */
void segment_list_drop_oldest(struct segment_list *l);
/* Raises `start`, which must stay before the end of the oldest segment. In a segment with gaps, the deleted messages are
 * taken to be as few as possible. */
void segment_list_set_start(struct segment_list *l, uint64_t start);
/* Notes that the newest segment has got so many offsets without a message. */
void segment_list_note_gap(struct segment_list *l, uint64_t offsets);
/* Replaces `count` segments from the index `from` on with all those of `output`, which is empty afterwards. */
void segment_list_replace(struct segment_list *l, size_t from, size_t count, struct segment_list *output);
/* Write and read the segments in a manifest, with their wall times if `stamped`. Damaged bytes fail `r`. */
void segment_list_encode(const struct segment_list *l, bool stamped, struct buf *b);
void segment_list_restore(struct queue_machine *m, struct reader *r, bool stamped, struct segment_list *l);
/* Returns whether the segments are in order, and contiguous apart from the gaps. */
bool segment_list_is_valid(const struct segment_list *l);

#endif
