/* Maps of AMQP 1.0 as field tables of AMQP 0-9-1, and back, for arguments and client properties. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_TABLE_H
#define WARREN_NODE_AMQP10_TABLE_H

#include "node/formats/amqp10/types.h"

/* Appends one entry to a field table. `key` has at most 255 bytes, and `value` is well formed. A ulong that does not
 * fit into a long becomes its digits, and a timestamp before 1970 a long of seconds. */
void amqp10_header_put(struct buf *table, struct slice key, const struct amqp10_value *value);

/* Appends the well-formed `items` of a map to a field table. Returns false if a key is not a text of at most 255 bytes,
 * or if the result is nested too deeply. */
bool amqp10_table_from_map(struct buf *table, struct slice items);

/* Appends a valid field table as a map with strings as keys. */
void amqp10_table_to_map(struct buf *out, struct slice table);

#endif
