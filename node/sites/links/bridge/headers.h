/* The properties of a message that travels on: the same bytes with a few of them changed.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_LINKS_BRIDGE_HEADERS_H
#define WARREN_NODE_LINKS_BRIDGE_HEADERS_H

#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

/* Appends `headers` to `b` with `info` (a table's entries) put in front of the array that stands under `key`, as
 * RabbitMQ's links mark where a message has been. What stood there and is no array is kept under
 * "x-invalid-headers". */
void headers_prepend(struct buf *b, struct slice headers, const char *key, struct slice info);
/* The items of the array under `key`; false: there is none. */
bool headers_array(struct slice headers, const char *key, struct slice *items);

/* Returns the headers, which are empty if the message has none. */
static inline struct slice headers_of(const struct amqp_properties *p)
{
    return p->flags & AMQP_HAS_HEADERS ? p->headers : (struct slice){NULL, 0};
}

#endif
