/* Warnings about the cluster's redundancy. Thread: a request's. */
#ifndef WARREN_NODE_HTTP_API_DEGRADED_H
#define WARREN_NODE_HTTP_API_DEGRADED_H

#include "node/http/request/request.h"

/* Adds the fields `degraded` and `warnings` to `object`. In degraded mode, the first warning describes it. */
void degraded_put(json_t *object, struct http *h);

#endif
