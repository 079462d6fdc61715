/* The streams that the Kafka connections of a shard are consuming.
 *
 * A consumer does not subscribe at a node. It names its partitions in each fetch, and leaves out those whose records it
 * is still processing. So a stream counts as consumed for some time after a fetch has named it.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_FETCHED_STREAMS_H
#define WARREN_NODE_QUEUE_PORT_FETCHED_STREAMS_H

#include "base/list.h"
#include "base/map.h"

struct broker;
struct broker_connection;
struct session;
struct stream_query;

/* Those of one connection in one Raft group. It starts zeroed. */
struct fetched_streams {
    struct broker_connection *connection; /* NULL before the first fetch */
    struct map_u64 by_id;
    uint64_t fetched_ms;
    uint64_t active_ms; /* The owner advances it while a fetch is waiting for records. */
    struct list link;
};

/* Notes the streams and offsets with which a fetch begins. Borrows the query. */
void fetched_streams_note(struct fetched_streams *f, struct broker_connection *connection,
                          const struct stream_query *query);
/* Notes the end offset of such a stream. Returns by how much it has grown since the last call, or 0 at first. */
uint64_t fetched_streams_note_end(struct fetched_streams *f, uint64_t stream, uint64_t end);
void fetched_streams_close(struct fetched_streams *f);

/* Calls `visit` for each stream of `f`. */
void fetched_streams_visit(const struct fetched_streams *f,
                           void (*visit)(void *arg, uint64_t stream, uint64_t next_offset), void *arg);

/* Calls `visit` for each stream of each connection. The session is borrowed for the call. */
typedef void fetched_stream_visitor(void *arg, const struct session *session, uint64_t stream, uint64_t next_offset);
void fetched_streams_visit_all(const struct broker *b, fetched_stream_visitor *visit, void *arg);

/* Returns a number that changes whenever a connection gains or loses a stream. */
uint64_t fetched_streams_version(const struct broker *b);

/* Forgets the streams that have not been fetched for long enough. */
void fetched_streams_tick(struct broker *b);

#endif
