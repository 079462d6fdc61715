/* The lag of streams' consumers in seconds: the age of the first message from an offset on (machine/ages.h).
 *
 * A caller collects places in a JSON object, looks them all up at once, and then reads the results.
 *
 * Thread: a request's. log_lags_of_question() runs on the thread that answers peers. */
#ifndef WARREN_NODE_HTTP_STATE_LOG_LAGS_H
#define WARREN_NODE_HTTP_STATE_LOG_LAGS_H

#include <jansson.h>

#include "base/buf.h"

struct http;

/* Adds a place to the object `lags`. */
void log_lags_want(json_t *lags, uint64_t stream, uint64_t offset);
/* Looks all places up. It asks other nodes only for streams without a replica here. */
void log_lags_find(struct http *h, json_t *lags);
/* Returns a new reference to the seconds of a place, or null if they are unknown. */
json_t *log_lags_get(const json_t *lags, uint64_t stream, uint64_t offset);

/* Returns a new object with the results that this node's replicas know. */
json_t *log_lags_of_question(struct http *h, struct slice question);

#endif
