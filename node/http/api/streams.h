/* Readers and publishers of log queues, for the families that list them. */
#ifndef WARREN_NODE_HTTP_API_STREAMS_H
#define WARREN_NODE_HTTP_API_STREAMS_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"
#include "node/http/stats/stat_table.h"

#define LOG_PLACE "log_place" /* beside LOG_ID: the offset that a reader wants next, until lag_sink() */

/* log_readers.c: gives rows with LOG_ID and LOG_PLACE their offset and their lag. They wait in compressed form, so that
 * other nodes are asked only once. Set the first two members. */
struct lag_search {
    struct request *request;
    struct sink next;
    struct rows *readers;
    size_t count;
    json_t *streams; /* a row with only LOG_ID for each stream, by that ID */
    json_t *lags;    /* log_lags.h */
};
/* Returns a sink that passes other rows on at once. It borrows the search. */
struct sink lag_sink(struct lag_search *search);
/* Passes the waiting rows on, and frees the search's memory. */
void lag_search_finish(struct lag_search *search);
/* Returns a new object with the next offsets of the streams that the rows name by LOG_ID. It asks other nodes only for
 * streams without a replica here. */
json_t *log_ends_find(struct http *h, const json_t *readers);
/* Removes the row's LOG_ID, and returns that stream's next offset from `ends`, or NULL. Sets `unreadable` for log_lag(). Both
 * are borrowed. */
const json_t *log_end_take(const json_t *ends, json_t *reader, const json_t **unreadable);

/* streams.c: clients of the stream protocol that are on this node. As /api/stream/consumers and /publishers have them,
 * the first with LOG_ID and LOG_PLACE. */
stat_source stream_readers_here, stream_publishers_here;
/* The same readers in the shape of /api/consumers. */
stat_source stream_consumers_here;

/* kafka_consumers.c: the same for the Kafka connections that are fetching. */
stat_source kafka_consumers_here;

#endif
