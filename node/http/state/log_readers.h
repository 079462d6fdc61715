/* Who reads the logs, by clients of this node: how many, and how far the last one has got.
 *
 * Thread: the request's. Shards are asked in slices. */
#ifndef WARREN_NODE_HTTP_STATE_LOG_READERS_H
#define WARREN_NODE_HTTP_STATE_LOG_READERS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "base/map.h"

struct http;
struct queue_machine;

struct log_use {
    uint64_t queue;   /* its id */
    uint64_t readers; /* of this node */
    uint64_t next;    /* lowest offset that one of them wants next */
    uint64_t end;     /* the log's own next offset; UINT64_MAX: no replica is on this node */
    json_t *unreadable; /* owned; from log_unreadable_json() */
};
struct log_uses {
    struct log_use *items; /* by queue */
    size_t count, capacity;
};

/* Of the logs that are read here, without `end`. Unless `wanted` is NULL, only of those whose IDs it has. */
void log_uses_open(struct log_uses *u, struct http *h, const struct map_u64 *wanted);
void log_uses_close(struct log_uses *u);
void log_uses_find_ends(struct log_uses *u, struct http *h); /* of the queues in there, which may come from anywhere */
/* The one of this queue, made if need be. */
struct log_use *log_use_of(struct log_uses *u, uint64_t queue);
/* Messages between the last reader and the end; 0 if the end is unknown. */
uint64_t log_use_lag(const struct log_use *u);

/* Returns a new list with a pair of offsets for each gap of the stream (node/queue/machine/offset_gaps.h), or NULL if it
 * has none. Call it on the machine's shard. */
json_t *log_gaps_json(const struct queue_machine *m, uint64_t queue);
/* The same for the offsets that do not count as lag: those of gaps, of deleted messages and of aborted transactions. */
json_t *log_unreadable_json(const struct queue_machine *m, uint64_t queue);
/* Returns the number of messages from the offset `next` to the stream's `end`. `unreadable` is such a list, or NULL. */
uint64_t log_lag(const json_t *unreadable, uint64_t next, uint64_t end);

#endif
