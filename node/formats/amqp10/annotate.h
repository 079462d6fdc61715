/* Adds message annotations to a stored message. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_ANNOTATE_H
#define WARREN_NODE_AMQP10_ANNOTATE_H

#include "node/formats/amqp10/content.h"

/* Merges `items`, the items of a map, into the envelope and the headers of `content`, which then borrow from `merged`.
 * Each replaces an annotation and a header of the same name. Those that the broker sets itself are ignored.
 *
 * Returns false and leaves `content` unchanged if the items are invalid, if the properties or the annotations would be
 * larger than `size_max`, or if a value is nested too deeply for a field table. */
bool amqp10_annotate(struct amqp10_content *content, struct slice items, size_t size_max, struct buf *merged);

#endif
