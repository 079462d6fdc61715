/* The values that filter expressions compare: constants, and fields of a message.
 *
 * As in RabbitMQ, all integers and timestamps are one type, and so are strings, symbols, binaries and UUIDs.
 * Pure; any thread; no allocation. Operands borrow their bytes. */
#ifndef WARREN_NODE_AMQP10_OPERAND_H
#define WARREN_NODE_AMQP10_OPERAND_H

#include "node/protocols/amqp10/codec/message.h"

__extension__ typedef __int128 operand_integer; /* It holds both long and ulong. */

enum operand_kind { OPERAND_NULL, OPERAND_BOOLEAN, OPERAND_INTEGER, OPERAND_REAL, OPERAND_BYTES, OPERAND_OTHER };

struct operand {
    uint8_t kind; /* enum operand_kind */
    union {
        bool boolean;
        operand_integer integer;
        double real;
        struct slice bytes;
    };
};

enum operand_order {
    OPERAND_LESS,
    OPERAND_EQUAL,
    OPERAND_GREATER,
    OPERAND_SAME,     /* Equal, but of a type without an order. */
    OPERAND_DIFFERENT /* Unequal, and neither is the greater one. */
};

struct operand operand_of(const struct amqp10_value *value);
bool operand_is_number(struct operand operand);
double operand_real(struct operand number);
enum operand_order operand_compare(struct operand a, struct operand b);
bool operand_equal(struct operand a, struct operand b);

/* Returns the property with `name`, whose words are joined by `separator`, or AMQP10_PROPERTY_COUNT if there is none. */
enum amqp10_property operand_property_named(struct slice name, char separator);
/* Returns the field at `index` of a list's items. An absent field is null. */
struct operand operand_at(struct slice items, unsigned index);
/* Looks up `key` in a map's items. Returns false, and gives null, if it is absent. */
bool operand_find(struct slice items, struct slice key, struct operand *operand);

#endif
