/* Carries the channels' stream queries (node/queue/client/stream_query.h) to replicas, and the results back. Mail can
 * be lost, so a query is repeated when its leader changes and from time to time.
 *
 * Thread: the channel's shard. */
#ifndef WARREN_NODE_PORT_STREAM_QUERIES_H
#define WARREN_NODE_PORT_STREAM_QUERIES_H

#include "node/queue/port/port_internal.h"

/* Create and free the shard's state. */
void stream_queries_open(struct broker *b);
void stream_queries_close(struct broker *b);
/* Implements query_streams() of struct backend. */
void backend_query_streams(void *self, struct backend_channel *c, const struct stream_query *query);
/* Cancels the channel's queries. */
void stream_queries_close_channel(struct backend_channel *c);
/* Returns whether stream_queries_flush() has a query to post. */
bool stream_queries_have_work(const struct broker *b);
void stream_queries_flush(struct broker *b);
/* Takes over a MAIL_STREAM_RESULTS. */
void stream_queries_mail(struct broker *b, struct mail *m);
/* Repeats the queries for the group. */
void stream_queries_leader_changed(struct broker *b, uint32_t group);
/* Repeats the queries that have had no reply for a while. */
void stream_queries_tick(struct broker *b);

#endif
