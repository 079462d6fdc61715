/* JSON as a field table, for the HTTP API, definitions and the parameters of shovels. Pure; any thread. */
#ifndef WARREN_NODE_MESSAGE_JSON_H
#define WARREN_NODE_MESSAGE_JSON_H

#include <jansson.h>
#include <stdbool.h>

#include "base/buf.h"

/* Appends the members of `object` to `table`, converted as RabbitMQ does: integers have 64 bits, and lists become arrays.
 * NULL, null and [] stand for an empty object.
 *
 * Returns false, and leaves `table` as it was, if `object` is no object, is nested deeper than AMQP_TABLE_DEPTH_MAX, or
 * has a key of more than 255 bytes. */
bool table_of_json(struct buf *table, const json_t *object);

#endif
