/* The tables from which performative.c reads and writes composite types. Only that file needs them. */
#ifndef WARREN_NODE_AMQP10_COMPOSITE_H
#define WARREN_NODE_AMQP10_COMPOSITE_H

#include "node/formats/amqp10/performative.h"

enum amqp10_field_kind {
    AMQP10_FIELD_BOOLEAN,
    AMQP10_FIELD_U8,
    AMQP10_FIELD_U16,
    AMQP10_FIELD_U32,
    AMQP10_FIELD_U64,
    AMQP10_FIELD_OPTIONAL_U8, /* This and the next two are a struct amqp10_optional. */
    AMQP10_FIELD_OPTIONAL_U16,
    AMQP10_FIELD_OPTIONAL_U32,
    AMQP10_FIELD_BINARY, /* This and the rest are a struct slice. */
    AMQP10_FIELD_STRING,
    AMQP10_FIELD_SYMBOL,
    AMQP10_FIELD_MAP,
    AMQP10_FIELD_ENCODED,
};

struct amqp10_field {
    uint16_t offset; /* In the type's struct. */
    uint8_t kind;    /* enum amqp10_field_kind */
    bool mandatory;
    uint32_t absent; /* The value of a number that is absent. */
};

struct amqp10_composite {
    uint8_t code;
    const char *symbol;
    const struct amqp10_field *fields;
    size_t field_count;
};

/* Each table ends with a code of 0. */
extern const struct amqp10_composite amqp10_performatives[], amqp10_termini[], amqp10_errors[], amqp10_states[];

#endif
