/* The dead-letter history of a message in its two forms: the x-death header of AMQP 0-9-1, an array of tables, and the
 * x-opt-deaths annotation of AMQP 1.0, an array of maps. The keys and types are RabbitMQ's.
 *
 * Pure; any thread. Inside node/amqp10 only. */
#ifndef WARREN_NODE_AMQP10_DEATHS_H
#define WARREN_NODE_AMQP10_DEATHS_H

#include "node/amqp10/types.h"

#define ANNOTATION_DEATHS "x-opt-deaths"

/* Appends the annotation's key and value to the items of a map. Entries of x-death that lack a queue or a reason are left
 * out. Returns false, having appended nothing, if `headers` has no other entries. */
bool amqp10_deaths_put(struct buf *annotations, struct slice headers);

/* Appends the x-death header to a field table. Returns false, having appended nothing, unless `annotation` is an array. */
bool amqp10_deaths_read(struct buf *headers, const struct amqp10_value *annotation);

#endif
