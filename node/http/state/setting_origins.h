/* Where the value of each setting of a queue comes from. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATE_SETTING_ORIGINS_H
#define WARREN_NODE_HTTP_STATE_SETTING_ORIGINS_H

#include "node/http/request/request.h"

/* Adds `effective_settings` to the JSON of a queue, with a member {"value", "source", "name"} for each setting that has a value.
 * The source is "argument", "policy", "operator_policy", "topic" or "default". Only the first three have a name. */
void setting_origins_put(struct http *h, struct slice vhost, struct slice name, json_t *queue);

#endif
