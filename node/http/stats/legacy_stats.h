/* Exchanges statistics with nodes of version 1.0, which send them as whole JSON objects instead of rows.
 *
 * Thread: a request's for asking, and the one for peers for replying. */
#ifndef WARREN_NODE_HTTP_STATS_LEGACY_STATS_H
#define WARREN_NODE_HTTP_STATS_LEGACY_STATS_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

/* Returns true while the cluster may have such a node. */
bool legacy_stats_apply(struct http *h);

/* These wait for the request's permit, ask the other nodes, and pass their replies to `sink` as rows. */
void legacy_stats_ask_exchanges(struct request *r, struct sink sink);
void legacy_stats_ask_streams(struct request *r, struct sink sink);

/* These return the new replies to the questions `exchanges`, `stream reads` and `log readers`. */
json_t *legacy_stats_exchanges(struct http *h, const struct view *v);
json_t *legacy_stats_stream_reads(struct http *h, const struct view *v);
json_t *legacy_stats_stream_readers(struct http *h);

#endif
