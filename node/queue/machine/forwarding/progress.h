/* Counts the messages that each target or source has recently forwarded. A group with a backlog gives its memory to those
 * that move, however many others are stuck. The counts are replicated state. Pure. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_PROGRESS_H
#define WARREN_NODE_QUEUE_FORWARDING_PROGRESS_H

#include "base/buf.h"
#include "base/reader.h"

/* A zeroed one is empty. */
struct progress_table {
    struct progress_item *items; /* by rising ID */
    size_t count, capacity;
    uint64_t total;
};

/* Counts one message. Halves all counts when their sum reaches `total_max`. */
void progress_note(struct progress_table *t, uint64_t id, uint32_t total_max);
/* Returns the count, which is 0 for an unknown ID. */
uint32_t progress_get(const struct progress_table *t, uint64_t id);
/* Frees the table, and leaves it empty. */
void progress_close(struct progress_table *t);
/* These write the table, and read it into an empty one. Damaged bytes fail `r`. */
void progress_encode(const struct progress_table *t, struct buf *b);
void progress_decode(struct progress_table *t, struct reader *r);

#endif
