/* A batch: the next messages of a source, or the next blocks of a trace, as a Raft group's leader has them.
 *
 * Start it on the group's shard. The other functions are for any one thread, so examining a batch never delays the
 * shard. A batch holds references to its bytes, and stays valid whatever happens to the queue. */
#ifndef WARREN_NODE_INSPECT_BATCH_H
#define WARREN_NODE_INSPECT_BATCH_H

#include "node/queue/content/log_line.h"
#include "node/queue/machine/browse.h"

struct batch;
struct broker;
struct store;

struct batch_request {
    uint32_t group;
    struct held_messages source; /* MESSAGE_READY stands for a whole queue. A trace needs only the queue. */
    uint64_t from;               /* a position, an offset, or the number of a block */
    bool is_single;              /* Only the first message is needed. */
};

/* These return NULL if this shard does not lead the group. */
struct batch *batch_start_messages(struct broker *b, const struct batch_request *request);
struct batch *batch_start_trace(struct broker *b, const struct batch_request *request);
/* Reads the contents of messages that the caller has just listed from the group with this store. Takes `list.items`. */
struct batch *batch_start_listed(struct store *store, struct browsed_list list);
/* It need not be ready. NULL is allowed. */
void batch_destroy(struct batch *batch);
/* Returns whether the disk has answered. The functions below require that. */
bool batch_is_ready(const struct batch *batch);

/* These return false at the end of the batch. Their results are borrowed until the next call. `name` is the routing key
 * of a stream's messages that have none. A forwarded message has the content that its target will get. */
bool batch_next_message(struct batch *batch, struct slice name, struct browsed_message *message,
                        struct content *content);
bool batch_next_block(struct batch *batch, struct slice *block);

/* Returns the last message of a stream as it is stored, and sets the index record of its batch. */
struct log_message batch_stored_message(const struct batch *batch, struct run_line *line);

struct batch_progress {
    /* Where to continue after what has been returned; UINT64_MAX at the end of the source. It equals `from` if the data
     * cannot be read yet. */
    uint64_t next;
    uint64_t unreadable, compressed; /* messages or blocks that were passed over */
};
struct batch_progress batch_progress(const struct batch *batch);
/* Returns what `next` will be at the end of the batch. */
uint64_t batch_end(const struct batch *batch);

#endif
