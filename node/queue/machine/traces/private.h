/* The state of the traces part. Functions without a comment implement core/part.h. */
#ifndef WARREN_NODE_QUEUE_TRACES_PRIVATE_H
#define WARREN_NODE_QUEUE_TRACES_PRIVATE_H

#include "node/queue/machine/traces/traces.h"

struct traces {
    struct map_u64 by_queue;
    struct list active, ended;
    size_t ended_count;
    uint64_t due_ms; /* Nothing is too old before. It is only a lower bound, and not part of the state. */
};

/* Adds an empty trace for a queue that has none. */
struct trace *trace_create(struct queue_machine *m, uint64_t queue, enum trace_state state);
/* Drops the oldest segments of a trace, and returns the number of their blocks. */
uint64_t trace_discard(struct queue_machine *m, const struct content_range *range);

void traces_close(struct queue_machine *m);
void traces_expire(struct queue_machine *m, struct effects *effects);
void traces_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void traces_restore(struct queue_machine *m, struct reader *r);

#endif
