/* What a node's memory is used for, and who holds most of it. All sizes but the resident memory are estimates.
 *
 * Thread: any but a shard's. */
#ifndef WARREN_NODE_HTTP_STATS_MEMORY_SURVEY_H
#define WARREN_NODE_HTTP_STATS_MEMORY_SURVEY_H

#include <jansson.h>

#include "node/http/request/service.h"

enum { MEMORY_TOP_COUNT = 10 };

/* Returns a new object as GET /api/nodes/{name}/memory/top describes it. Walks all connections and queues of this node. */
json_t *memory_survey_here(struct http *h);
/* The same if `name` is this node's. Otherwise returns NULL. */
json_t *memory_survey_of_question(struct http *h, struct slice name);
/* The same for any node. Returns NULL if it is unknown or does not reply. */
json_t *memory_survey_of_node(struct http *h, struct slice name);
struct object_memory {
    uint64_t bytes;
    uint64_t limit_bytes; /* at which refusals can begin; 0: there is no limit */
};
/* Returns the memory of the node's connections, channels, consumers, queues, exchanges and bindings, without a walk. */
struct object_memory memory_of_objects(struct http *h);

#endif
