/* Definitions: everything but messages as one JSON file, in RabbitMQ's form (3.6 to 4.x), out and in. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_DEFINITIONS_H
#define WARREN_NODE_HTTP_DEFINITIONS_DEFINITIONS_H

#include "node/http/state/items.h"

json_t *definitions_of_all(struct http *h);
json_t *definitions_of_vhost(struct http *h, struct slice vhost);

/* Imports `file` as the caller of `r`, and returns the number of refusals, which do not keep the rest from being done. Appends a
 * line to `reasons` for each. Sets `remarks` to a new object, which can have the lists "kept" and "messages" of a plan. */
size_t definitions_import(struct request *r, const json_t *file, struct buf *reasons, json_t **remarks);

request_handler api_definitions_get, api_definitions_post, api_definitions_check, api_definitions_plan, api_definitions_apply;
/* Returns a new object with only these members, in this order. The list ends with NULL. */
json_t *definitions_project(const json_t *from, const char *const *members);

#endif
