/* Readers and publishers of log queues, for the families that list them. */
#ifndef WARREN_NODE_HTTP_API_STREAMS_H
#define WARREN_NODE_HTTP_API_STREAMS_H

#include "node/http/request/request.h"

#define LOG_PLACE "log_place" /* beside LOG_ID: the offset that a reader wants next, until log_lags_put() */

/* log_readers.c: of rows with LOG_ID and LOG_PLACE: their offset, and how much is behind it. */
void log_lags_put(struct request *r, json_t *readers);
/* Returns a new object with the next offsets of the streams that the rows name by LOG_ID. It asks other nodes only for
 * streams without a replica here. */
json_t *log_ends_find(struct http *h, const json_t *readers);
/* Removes the row's LOG_ID, and returns that stream's next offset from `ends`, or NULL. Sets `gaps` for log_lag(). Both
 * are borrowed. */
const json_t *log_end_take(const json_t *ends, json_t *reader, const json_t **gaps);

/* streams.c: clients of the stream protocol that are on this node; new. As /api/stream/consumers and /publishers have them,
 * the first with LOG_ID and LOG_PLACE. */
json_t *stream_readers_here(struct http *h);
json_t *stream_publishers_here(struct http *h);
/* The same readers in the shape of /api/consumers. */
json_t *stream_consumers_here(struct http *h);

#endif
