/* The values that filter expressions compare: constants, and fields of a message.
 *
 * As in RabbitMQ, all integers and timestamps are one type, and so are strings, symbols, binaries and UUIDs.
 * Pure; any thread; no allocation. Operands borrow their bytes. */
#ifndef WARREN_NODE_AMQP10_OPERAND_H
#define WARREN_NODE_AMQP10_OPERAND_H

#include "base/operand.h"
#include "node/formats/amqp10/message.h"

struct operand operand_of(const struct amqp10_value *value);

/* Returns the property with `name`, whose words are joined by `separator`, or AMQP10_PROPERTY_COUNT if there is none. */
enum amqp10_property operand_property_named(struct slice name, char separator);
/* Returns the field at `index` of a list's items. An absent field is null. */
struct operand operand_at(struct slice items, unsigned index);
/* Looks up `key` in a map's items. Returns false, and gives null, if it is absent. */
bool operand_find(struct slice items, struct slice key, struct operand *operand);

#endif
