#include "node/protocols/amqp10/codec/operand.h"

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

bool operand_is_number(struct operand operand)
{
    return operand.kind == OPERAND_INTEGER || operand.kind == OPERAND_REAL;
}

double operand_real(struct operand number)
{
    return number.kind == OPERAND_REAL ? number.real : (double)number.integer;
}

static enum operand_order order_of(bool less, bool equal, bool greater)
{
    if (less || greater) return less ? OPERAND_LESS : OPERAND_GREATER;
    return equal ? OPERAND_EQUAL : OPERAND_DIFFERENT;
}

enum operand_order operand_compare(struct operand a, struct operand b)
{
    if (a.kind == OPERAND_INTEGER && b.kind == OPERAND_INTEGER)
        return order_of((a.integer < b.integer), true, (a.integer > b.integer));
    if (operand_is_number(a) && operand_is_number(b)) {
        double x = operand_real(a), y = operand_real(b);
        return order_of((x < y), x == y, (x > y));
    }
    if (a.kind == OPERAND_BYTES && b.kind == OPERAND_BYTES) {
        int order = slice_compare(a.bytes, b.bytes);
        return order_of((order < 0), true, (order > 0));
    }
    bool same = a.kind == OPERAND_BOOLEAN && b.kind == OPERAND_BOOLEAN && a.boolean == b.boolean;
    return same ? OPERAND_SAME : OPERAND_DIFFERENT;
}

bool operand_equal(struct operand a, struct operand b)
{
    enum operand_order order = operand_compare(a, b);
    return order == OPERAND_EQUAL || order == OPERAND_SAME;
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
