/* The records of a trace, and the blocks that hold them (docs/internals/formats/trace.md).
 *
 * Pure; any thread. A block can be read without any other block. */
#ifndef WARREN_NODE_QUEUE_TRACE_BLOCK_H
#define WARREN_NODE_QUEUE_TRACE_BLOCK_H

#include "base/buf.h"
#include "base/reader.h"

enum { TRACE_KEY_MAX = 255, TRACE_PRIORITY_BITS = 8, TRACE_PAGE_MESSAGES = 1024 };

/* The values are stored. */
enum trace_event {
    /* These two have a key. Their text is the exchange and the routing key, each after a length byte. */
    TRACE_ENQUEUED = 1,
    TRACE_NOT_ENQUEUED,  /* detail: enum removal_reason. It has no position. */
    TRACE_DELIVERED,     /* text: the consumer tag; empty for basic.get */
    TRACE_SETTLED,       /* detail: enum settle_outcome */
    TRACE_DEAD_LETTERED, /* detail: enum dead_letter_reason; text: the exchange */
    TRACE_MOVED,         /* text: the le64 ID of the target */
    TRACE_REMOVED,       /* detail: enum removal_reason. An ack has only TRACE_SETTLED. */
    TRACE_DELETED,       /* by an operator */
    /* The following concern several messages. */
    TRACE_PAGE_REMOVED, /* the same as TRACE_REMOVED, for the page that begins at the position */
    TRACE_QUEUE_DELETED,
    TRACE_STOPPED,
};

struct trace_record {
    uint8_t event; /* enum trace_event */
    uint8_t detail;
    uint64_t wall_ms;
    uint64_t position;
    struct slice client; /* as in port_client.h; empty if the broker has acted */
    struct slice text;
    struct slice key;
};

static inline uint64_t trace_position(uint8_t priority, uint64_t number)
{
    return number << TRACE_PRIORITY_BITS | priority;
}

/* A block that is being filled. It starts zeroed. */
struct trace_writer {
    uint64_t base_ms;
    bool has_ranges; /* Some record concerns several messages. */
    struct buf texts, records;
};

void trace_writer_add(struct trace_writer *w, const struct trace_record *record);
/* Appends the block to `out`. */
void trace_writer_encode(const struct trace_writer *w, struct buf *out);
/* Continues an encoded block. Returns false if it is malformed. */
bool trace_writer_load(struct trace_writer *w, struct slice block);
/* Frees its memory, and leaves it empty. */
void trace_writer_close(struct trace_writer *w);

struct trace_reader {
    uint64_t base_ms;
    bool has_ranges;
    struct slice texts;
    struct reader records; /* It has failed if the block is malformed. */
};

/* The reader and its records borrow from `block`. */
struct trace_reader trace_reader_of(struct slice block);
/* Returns false at the end, or if the record is malformed. */
bool trace_reader_next(struct trace_reader *r, struct trace_record *record);
/* These two are much faster than reading the records. If they return false, no record has that key or position. */
bool trace_reader_may_have_key(const struct trace_reader *r, struct slice key);
bool trace_reader_may_have_position(const struct trace_reader *r, uint64_t position);

#endif
