/* Hides the records of Kafka's open and aborted transactions from the readers of a stream (decision 0067).
 *
 * A reader gets nothing from the stable offset on, where the oldest open transaction begins. Before that offset, each
 * aborted batch is replaced with a batch without records, like those that compaction leaves.
 *
 * Thread: the machine's for functions that take a machine, and otherwise any. */
#ifndef WARREN_NODE_QUEUE_STREAM_VISIBILITY_H
#define WARREN_NODE_QUEUE_STREAM_VISIBILITY_H

#include "replication/store/run.h"

struct queue_machine;

/* The producer's transactional batches from the offset `first` up to `end` are aborted. */
struct aborted_transaction {
    uint64_t producer, first, end;
    uint64_t records;
    uint64_t stable; /* No later item of the stream's list begins before this offset. */
};

/* What a stream hides at one moment. It stays right for the batches that the stream had then, whatever is applied later. */
struct stream_visibility {
    uint64_t stable;      /* UINT64_MAX if no open transaction has a record */
    struct blob *aborted; /* struct aborted_transaction, by rising `end`. The stream appends behind `aborted_count`. */
    size_t aborted_count;
};

/* Borrows from the machine. Whoever keeps the result beyond the next entry needs a reference to its blob, if it has one. */
struct stream_visibility queue_machine_visibility(const struct queue_machine *m, uint64_t queue);
/* Returns whether the batch belongs to an aborted transaction. */
bool stream_visibility_is_aborted(const struct stream_visibility *v, const struct run_piece *piece,
                                  const struct run_line *line);

/* Returns the stream's stable offset, or UINT64_MAX if no open transaction has a record in it. */
uint64_t queue_machine_stable_offset(const struct queue_machine *m, uint64_t queue);
/* Returns `end`, or else the first offset of the transactions that may have been open when the stream ended there, and that it
 * has not committed. */
uint64_t queue_machine_uncommitted_from(const struct queue_machine *m, uint64_t queue, uint64_t end);

/* These are like run_written() and run_fetch_small() for a segment of the stream, but hide what `v` says. A range that would
 * begin at the stable offset is missing, as at the end of the segment. They borrow `v` only during the call. */
uint64_t run_visible_end(const struct run *run, const struct stream_visibility *v);
void run_fetch_visible(struct run *run, const struct stream_visibility *v, const struct run_want *want,
                       uint64_t bytes_max, run_fetch_cb ready, void *arg);

#endif
