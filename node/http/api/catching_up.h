/* Describes the nodes whose replicas are behind, with their progress. The results belong to the caller. */
#ifndef WARREN_NODE_HTTP_API_CATCHING_UP_H
#define WARREN_NODE_HTTP_API_CATCHING_UP_H

#include "node/formats/json/json_amqp.h"
#include "node/http/state/shards.h"

/* On shard 0: lists each such node with its Raft groups. Only the leader of the meta group knows any. */
json_t *catching_up_nodes(struct shard *s);
/* On a request's thread: asks these nodes for their progress, and adds it to the list. */
void catching_up_add_progress(struct http *h, json_t *nodes);
/* Answers that question. */
json_t *catching_up_here(struct http *h);

#endif
