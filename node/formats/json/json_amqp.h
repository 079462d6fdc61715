/* AMQP's things as JSON, and back. Pure. */
#ifndef WARREN_NODE_HTTP_REQUEST_JSON_AMQP_H
#define WARREN_NODE_HTTP_REQUEST_JSON_AMQP_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "node/formats/message/json.h"
#include "router/json.h"

json_t *json_slice(struct slice text);        /* bytes that are not UTF-8 become U+FFFD */
json_t *json_key(struct slice text);          /* the same for the key of a member: a zero byte becomes U+2400 */
json_t *json_table(struct slice field_table); /* an AMQP field table as RabbitMQ shows it: void is "undefined" */
/* The same with null for void. An import would take "undefined" for a text, and a headers binding would route
 * differently. */
json_t *json_table_for_export(struct slice field_table);
/* Appends the table `given`, which was made from JSON, to `out`. A value that either function above makes of the same member
 * of `stored` is taken from there, because JSON has no void, bytes or timestamps. */
void json_table_restore_types(struct buf *out, struct slice given, struct slice stored);
json_t *json_number(uint64_t value);
/* Sets a member whose name may be any text. Moves the value. */
void json_put(json_t *object, const char *name, json_t *value);

#endif
