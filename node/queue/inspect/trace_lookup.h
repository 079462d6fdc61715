/* Finds the events of one key in the blocks of a trace. Only a message's first record has the key, so the lookup
 * remembers the positions of the messages that are still in the queue.
 *
 * Pure; any thread. A lookup needs no cleanup. */
#ifndef WARREN_NODE_INSPECT_TRACE_LOOKUP_H
#define WARREN_NODE_INSPECT_TRACE_LOOKUP_H

#include "node/queue/machine/trace_block.h"

enum { TRACE_FOLLOWED_MAX = 1000 };

struct followed_message {
    uint64_t position;
    uint64_t forwarded_wall_ms; /* when it arrived, if the broker has forwarded it here; otherwise 0 */
    bool has_departed;          /* It is being forwarded to another queue. */
};

struct trace_lookup {
    struct slice key; /* borrowed */
    /* Gets each record that concerns such a message. Removed pages and deleted queues arrive as TRACE_REMOVED. */
    void (*found)(void *arg, const struct trace_record *record, const struct followed_message *message);
    void *arg;
    size_t count;
    struct followed_message followed[TRACE_FOLLOWED_MAX];
};

enum lookup_result { LOOKUP_DONE, LOOKUP_MALFORMED, LOOKUP_TOO_MANY };

/* Examines the next block. */
enum lookup_result trace_lookup_read(struct trace_lookup *lookup, struct slice block);

/* These carry the followed messages from one request to the next. Loading returns false if the bytes are malformed. */
void trace_lookup_save(const struct trace_lookup *lookup, struct buf *out);
bool trace_lookup_load(struct trace_lookup *lookup, struct slice saved);

#endif
