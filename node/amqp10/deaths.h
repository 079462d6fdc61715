/* The dead-letter history of a message. In AMQP 0-9-1 it is the x-death header, an array of tables. RabbitMQ converts
 * it to the x-opt-deaths annotation, an array of maps, but the JavaScript and Go stream clients fail on a message that
 * has one. So Warren writes the same array as a JSON string, under a name of its own. It reads RabbitMQ's form.
 *
 * Pure; any thread. Inside node/amqp10 only. */
#ifndef WARREN_NODE_AMQP10_DEATHS_H
#define WARREN_NODE_AMQP10_DEATHS_H

#include "node/amqp10/types.h"

#define ANNOTATION_DEATHS "x-opt-deaths"
#define ANNOTATION_DEATHS_JSON "x-opt-deaths-json"

/* Appends the JSON annotation to the items of a map. Entries of x-death that lack a queue or a reason are left
 * out. Returns false, having appended nothing, if `headers` has no other entries. */
bool amqp10_deaths_put(struct buf *annotations, struct slice headers);

/* Appends the x-death header to a field table. Returns false, having appended nothing, unless `annotation` is an array. */
bool amqp10_deaths_read(struct buf *headers, const struct amqp10_value *annotation);

#endif
