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
#include "node/queue/machine/log.h"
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
    struct queue_log stored;        /* Each block counts as one message. Only the runs and their totals are used. */
    struct trace_writer newest;
    uint64_t first_ms, last_ms, last_wall_ms; /* of the records in `newest` */
    struct list link;
};

struct traces {
    struct map_u64 by_queue;
    struct list active, ended;
    size_t ended_count;
    uint64_t due_ms; /* Nothing is too old before. It is only a lower bound, and not part of the state. */
};

/* Returns NULL if the queue has no trace. */
const struct trace *queue_machine_trace(const struct queue_machine *m, uint64_t queue);
/* Returns the traces in no particular order, and then NULL. Start with `*cursor` at 0. */
const struct trace *queue_machine_next_trace(const struct queue_machine *m, size_t *cursor);

/* --- for the machine itself --- */

struct content_range;
struct dead_letter_record;

/* trace.c */
void traces_init(struct traces *all);
void traces_clear(struct queue_machine *m);
struct trace *trace_create(struct queue_machine *m, uint64_t queue, enum trace_state state);
/* Starts, changes or stops the queue's trace, as its settings say. */
void trace_configure(struct queue_machine *m, struct queue *q);
void trace_end(struct queue_machine *m, struct queue *q, enum trace_state state);
/* Appends a record with the current time. */
void trace_add(struct queue_machine *m, struct trace *t, struct trace_record record);
/* Drops what is too old. Call it when `due_ms` has come. */
void traces_expire(struct queue_machine *m);
/* Drops the oldest segments because one is damaged, as log_discard() does. Returns the number of their blocks. */
uint64_t trace_discard(struct queue_machine *m, const struct content_range *range);

/* trace_events.c. The queue must have a trace. */
/* `record` is TRACE_ENQUEUED or TRACE_NOT_ENQUEUED, and gets the key, the route and the publisher of the message. */
void trace_arrival(struct queue_machine *m, struct queue *q, const struct stored *content, struct trace_record record);
/* Records an event in which a client takes part. */
void trace_by_client(struct queue_machine *m, struct queue *q, const struct machine_port *port,
                     struct trace_record record);
/* Records the departure of the newest message that is being forwarded, and lets its end be recorded too. */
void trace_departure(struct queue_machine *m, struct queue *q, uint64_t position);
/* The queue may have been deleted since the departure. */
void trace_forwarded(struct queue_machine *m, const struct dead_letter_record *d, uint8_t removal_reason);

/* trace_state.c. The digest has the same bytes as the manifest. */
void traces_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void traces_restore(struct queue_machine *m, struct reader *r);

#endif
