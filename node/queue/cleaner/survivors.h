/* Packs the messages that survive a pass into the batches of COMPACT_WRITE (docs/internals/formats/run.md). The batches
 * cover every offset, also those whose messages are removed.
 *
 * Pure; one thread at a time. Offsets must rise from call to call. */
#ifndef WARREN_NODE_QUEUE_CLEANER_SURVIVORS_H
#define WARREN_NODE_QUEUE_CLEANER_SURVIVORS_H

#include "node/queue/cleaner/keyed_messages.h"

struct survivors {
    struct buf batches; /* that are complete; the owner takes them out */
    uint64_t next;      /* the first offset that those do not cover */
    uint64_t ms;        /* the time of the last batch that was read */
    bool has_begun;
    bool is_open;         /* The following describe the batch that is being filled. */
    struct run_line line; /* Its `messages` counts the offsets up to its last message. */
    uint64_t source;      /* the first offset of the batch from which its entries come */
    struct kafka_batch_builder builder;
    struct buf data, originals;
};

/* Begins an output whose first offset is `first`, and whose first batch is no older than `ms`. `s` must be zeroed. */
void survivors_init(struct survivors *s, uint64_t first, uint64_t ms);
/* Frees the buffers, and zeroes `s`. */
void survivors_close(struct survivors *s);
/* Copies the current message of `source`. */
void survivors_add(struct survivors *s, const struct keyed_messages *source, const struct log_message *m);
/* Copies a sub-batch as it is. If it is the first batch, it may begin before the output's first offset. */
void survivors_add_sub_batch(struct survivors *s, const struct run_piece *piece, const struct run_line *line);
/* Completes the batches, up to the offset `end`. */
void survivors_finish(struct survivors *s, uint64_t end);

#endif
