#include "node/formats/amqp10/operand.h"

struct operand operand_of(const struct amqp10_value *value)
{
    switch (value->type) {
    case AMQP10_NULL:
        return (struct operand){.kind = OPERAND_NULL};
    case AMQP10_BOOLEAN:
        return (struct operand){.kind = OPERAND_BOOLEAN, .boolean = value->boolean};
    case AMQP10_UBYTE:
    case AMQP10_USHORT:
    case AMQP10_UINT:
    case AMQP10_ULONG:
    case AMQP10_CHAR:
        return (struct operand){.kind = OPERAND_INTEGER, .integer = value->number};
    case AMQP10_BYTE:
    case AMQP10_SHORT:
    case AMQP10_INT:
    case AMQP10_LONG:
    case AMQP10_TIMESTAMP:
        return (struct operand){.kind = OPERAND_INTEGER, .integer = value->integer};
    case AMQP10_FLOAT:
    case AMQP10_DOUBLE:
        return (struct operand){.kind = OPERAND_REAL, .real = value->real};
    case AMQP10_UUID:
    case AMQP10_BINARY:
    case AMQP10_STRING:
    case AMQP10_SYMBOL:
        return (struct operand){.kind = OPERAND_BYTES, .bytes = value->bytes};
    default:
        return (struct operand){.kind = OPERAND_OTHER};
    }
}

enum amqp10_property operand_property_named(struct slice name, char separator)
{
    static const char *const names[AMQP10_PROPERTY_COUNT] = {
        "message-id",        "user-id",          "to",
        "subject",           "reply-to",         "correlation-id",
        "content-type",      "content-encoding", "absolute-expiry-time",
        "creation-time",     "group-id",         "group-sequence",
        "reply-to-group-id",
    };
    for (unsigned property = 0; property < AMQP10_PROPERTY_COUNT; property++) {
        const char *known = names[property];
        size_t at = 0;
        while (at < name.size && known[at] && (char)name.data[at] == (known[at] == '-' ? separator : known[at])) at++;
        if (at == name.size && !known[at]) return (enum amqp10_property)property;
    }
    return AMQP10_PROPERTY_COUNT;
}

struct operand operand_at(struct slice items, unsigned index)
{
    struct reader r = reader_of(items);
    struct amqp10_value value;
    for (unsigned at = 0; amqp10_next(&r, &value); at++)
        if (at == index) return operand_of(&value);
    return (struct operand){.kind = OPERAND_NULL};
}

bool operand_find(struct slice items, struct slice key, struct operand *operand)
{
    struct reader r = reader_of(items);
    struct amqp10_value name, value;
    *operand = (struct operand){.kind = OPERAND_NULL};
    while (amqp10_next(&r, &name) && amqp10_next(&r, &value)) {
        if ((name.type != AMQP10_STRING && name.type != AMQP10_SYMBOL) || !slice_equal(name.bytes, key)) continue;
        *operand = operand_of(&value);
        return true;
    }
    return false;
}
