/* The dead-letter history of a message. In AMQP 0-9-1 it is the x-death header, an array of tables. In AMQP 1.0 it is
 * the x-opt-deaths annotation, an array of maps, as in RabbitMQ. Some stream clients fail on a message that has such an
 * array, so they get the same history as a JSON string, under another name.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_DEATHS_H
#define WARREN_NODE_AMQP10_DEATHS_H

#include "node/formats/amqp10/types.h"

#define ANNOTATION_DEATHS "x-opt-deaths"
#define ANNOTATION_DEATHS_JSON "x-opt-deaths-json"

/* A message grows at most by this factor when its history becomes JSON: a control character takes six bytes. */
enum { AMQP10_JSON_DEATHS_GROWTH = 6 };

/* Appends the x-opt-deaths annotation to the items of a map. Entries of x-death that lack a queue or a reason are left
 * out. Returns false, having appended nothing, if `headers` has no other entries. */
bool amqp10_deaths_put(struct buf *annotations, struct slice headers);

/* Appends the x-death header to a field table. Returns false, having appended nothing, unless `annotation` is an array. */
bool amqp10_deaths_read(struct buf *headers, const struct amqp10_value *annotation);

/* A quick search in any bytes. Returns false only if they contain no x-opt-deaths annotation. */
bool amqp10_may_have_deaths(struct slice bytes);

/* Appends `message`, with x-opt-deaths-json in place of an x-opt-deaths array. Any other bytes are copied unchanged. */
void amqp10_put_with_json_deaths(struct buf *b, struct slice message);

#endif
