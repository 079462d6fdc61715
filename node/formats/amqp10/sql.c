#include "node/formats/amqp10/sql.h"

#include "node/formats/amqp10/operand.h"

enum { PRIORITY_INDEX = 1 /* in the header */, PRIORITY_DEFAULT = 4 };

struct context {
    const struct amqp10_message *message;
    int64_t wall_ms;
};

static int find_property(struct slice name)
{
    enum amqp10_property property = operand_property_named(name, '_');
    return property < AMQP10_PROPERTY_COUNT ? (int)property : -1;
}

struct sql *sql_create(struct slice text, struct err *err)
{
    return sql_parse(text, (struct sql_dialect){.find_property = find_property}, err);
}

static struct operand look_up(const void *context, enum sql_field field, const struct operand *key)
{
    const struct context *c = context;
    struct operand found;
    switch (field) {
    case SQL_FIELD_PRIORITY:
        found = operand_at(c->message->header, PRIORITY_INDEX);
        return found.kind == OPERAND_NULL ? (struct operand){OPERAND_INTEGER, .integer = PRIORITY_DEFAULT} : found;
    case SQL_FIELD_PROPERTY:
        return operand_at(c->message->properties, (unsigned)key->integer);
    case SQL_FIELD_APPLICATION_PROPERTY:
        operand_find(c->message->application_properties, key->bytes, &found);
        return found;
    default:
        return (struct operand){OPERAND_INTEGER, .integer = c->wall_ms};
    }
}

bool sql_matches(const struct sql *sql, const struct amqp10_message *message, int64_t wall_ms)
{
    return sql_evaluate(sql, look_up, &(struct context){message, wall_ms});
}
