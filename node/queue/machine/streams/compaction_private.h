/* The replicated state of a stream's compaction (node/queue/machine/compaction.h). */
#ifndef WARREN_NODE_QUEUE_STREAMS_COMPACTION_PRIVATE_H
#define WARREN_NODE_QUEUE_STREAMS_COMPACTION_PRIVATE_H

#include "base/u64.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/machine/streams/private.h"

/* All replicas must agree on it. With more passes in the retention time of tombstones, some of those stay longer. */
enum { CLEANINGS_MAX = 32 };

/* The tombstones before `end` had been cleaned by the elapsed time `ms`. */
struct cleaning {
    uint64_t end, ms;
};

/* A stream has this from its first pass, or from its first batch with a gap. */
struct stream_compaction {
    struct compaction_pass pass;
    uint64_t closed_end;        /* A segment that begins before this offset takes no more messages. */
    uint64_t counted_start;     /* While this is the stream's start offset, its number of messages is exact. */
    struct segment_list output; /* what the pass has written since its last swap */
    uint32_t cleaning_count;
    struct cleaning cleanings[CLEANINGS_MAX]; /* that have tombstones, oldest first */
};

/* --- compaction.c --- */

/* Returns the stream's state, and creates it if necessary. */
struct stream_compaction *compaction_open(struct queue_machine *m, struct queue_stream *stream);
/* Frees the state of a deleted stream, if it has one. */
void compaction_close(struct queue_machine *m, struct queue_stream *stream);
/* Ends the running pass, and deletes its output. NULL is allowed. */
void compaction_cancel(struct stream_compaction *c);
/* Applies COMMAND_COMPACT, which lies in `chunk`. */
void compaction_apply(struct queue_machine *m, const struct command *command, struct part chunk);

/* --- compaction_output.c. If one of these returns false, the pass must be cancelled. --- */

bool compaction_write(struct queue_machine *m, struct queue *q, struct slice batches, struct part chunk);
bool compaction_swap(struct queue_machine *m, struct queue *q);

/* --- compaction_plan.c --- */

/* Returns the elapsed time from which the stream has something to clean, or UINT64_MAX. */
uint64_t compaction_due_ms(const struct queue *q);
/* Returns the end of the last segment that may be cleaned at `now_ms`, or 0. */
uint64_t compaction_cleanable_end(const struct queue *q, uint64_t now_ms);
/* Returns whether the stream's number of messages may be too high, because it starts within a segment with gaps. */
bool compaction_is_miscounted(const struct queue_stream *stream);

/* --- compaction_state.c: the manifest's section --- */

bool compactions_exist(const struct queue_machine *m);
void compactions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void compactions_restore(struct queue_machine *m, struct reader *r);
bool compaction_is_valid(const struct queue_stream *stream);

#endif
