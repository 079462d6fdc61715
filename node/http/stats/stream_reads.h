/* The readers of streams, and their delivery and ack counters. Each node counts for its own clients
 * (node/queue/port/read_counts.h), so a stream and a vhost are completed with the sum over all nodes.
 *
 * Thread: a request's, the sampler's, or the one for peers. */
#ifndef WARREN_NODE_HTTP_STATS_STREAM_READS_H
#define WARREN_NODE_HTTP_STATS_STREAM_READS_H

#include "node/http/stats/stat_table.h"
#include "node/http/stats/tallies.h"

#define STREAM_READS_QUESTION "stream rows"

/* The first string of a row, and the kind of a scope. The name of a scope for streams is a list of their IDs. */
#define READS_OF_STREAM "stream" /* The second string is its ID. */
#define READS_OF_VHOST "vhost"   /* The second string is its name. */
/* A scope for streams also selects these rows. They have the stream's ID, and the objects `readers` and `next` with the
 * number of readers on each node and the lowest offset that they want. */
#define READERS_OF_STREAM "readers"

/* Returns this node's counters. The caller closes them. */
struct tallies stream_read_counts_here(const struct stat_query *query);
stat_source stream_reads_here;
/* Returns a new table with the rows of all nodes that reply. */
struct stat_table *stream_reads_everywhere(struct request *r, struct stat_scope scope);
/* Adds the counters of a row of that table, which may be NULL, to the object's message_stats if it has any. */
void stream_reads_add(struct stat_table *table, const char *kind, struct slice name, json_t *object);
#endif
