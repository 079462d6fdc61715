/* The traces of a Raft group: what has happened to the messages of each traced queue
 * (docs/internals/decisions/0035-browsing-and-tracing.md).
 *
 * A trace is a sequence of numbered blocks. The newest is in memory and in the manifest, and the others are in stream
 * segments. A trace outlives its queue and its policy, until its records are too old.
 *
 * Thread: the machine's. What the queries return is borrowed until the next entry is applied. */
#ifndef WARREN_NODE_QUEUE_TRACE_H
#define WARREN_NODE_QUEUE_TRACE_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/segment_list.h"
#include "node/queue/machine/trace_block.h"

/* All replicas must agree on these, so they can change only with a feature level. */
enum {
    TRACE_BLOCK_BYTES = 16 << 10,
    TRACE_SEGMENT_BYTES_MAX = 128 << 20,
    TRACES_ENDED_MAX = 256, /* of a Raft group; the one that ended first is dropped first */
};
/* The store knows a trace's segments by the ID of the queue with this bit. */
#define TRACE_OWNER (UINT64_C(1) << 62)

enum trace_state { TRACE_IS_ACTIVE, TRACE_IS_STOPPED, TRACE_IS_DELETED };

struct trace {
    uint64_t queue;
    uint8_t state;                  /* enum trace_state */
    struct queue_settings settings; /* the last ones with tracing; owned */
    uint64_t since_wall_ms;         /* It has every message that arrived later. */
    uint64_t without_key;           /* messages that could not be traced */
    struct segment_list stored;     /* Each block counts as one message. */
    struct trace_writer newest;
    uint64_t first_ms, last_ms, last_wall_ms; /* of the records in `newest` */
    struct list link;
};

/* Returns NULL if the queue has no trace. */
const struct trace *queue_machine_trace(const struct queue_machine *m, uint64_t queue);
/* Returns the traces in no particular order, and then NULL. Start with `*cursor` at 0. */
const struct trace *queue_machine_next_trace(const struct queue_machine *m, size_t *cursor);

#endif
