/* The basic properties of a message as RabbitMQ's HTTP API shows and takes them. Pure; any thread. */
#ifndef WARREN_NODE_HTTP_REQUEST_JSON_PROPERTIES_H
#define WARREN_NODE_HTTP_REQUEST_JSON_PROPERTIES_H

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

/* Returns a new object, which is empty if `raw` does not decode. */
json_t *json_properties(struct slice raw);

/* Appends the encoded properties to `out`. `headers` is an empty buffer to work in. Unknown members are left out, as
 * RabbitMQ does. Fills `err` and returns false if a value is invalid. */
bool properties_of_json(const json_t *o, struct buf *headers, struct buf *out, struct err *err);

#endif
