/* Delivery and ack counters of streams, with their rates. Each node counts for its own clients (node/queue/port/read_counts.h),
 * so the message_stats of a stream and of a vhost are completed with the sum over all nodes.
 *
 * Thread: a request's, or the sampler's. Every function returns a new reference. */
#ifndef WARREN_NODE_HTTP_STATS_STREAM_READS_H
#define WARREN_NODE_HTTP_STATS_STREAM_READS_H

#include "node/http/request/request.h"

/* Returns this node's counters without rates, by their sampler keys: "reads of stream ID" and "reads of vhost NAME". */
json_t *stream_read_counts_here(struct http *h);

/* Returns the same with the rates and samples that the view asks for. */
json_t *stream_reads_here(struct http *h, const struct view *v);

/* Returns an array with stream_reads_here() of every node that answers. */
json_t *stream_reads_everywhere(struct request *r);

/* Add the counters in `nodes`, from stream_reads_everywhere(), to the object's message_stats if it has any. */
void stream_reads_add_to_stream(json_t *queue, uint64_t id, const json_t *nodes);
void stream_reads_add_to_vhost(json_t *vhost, struct slice name, const json_t *nodes);

#endif
