/* Shared by the lexer, the parser and the evaluator of SQL conditions. */
#ifndef WARREN_BASE_SQL_INTERNAL_H
#define WARREN_BASE_SQL_INTERNAL_H

#include "base/like.h"
#include "base/operand.h"
#include "base/sql.h"

enum sql_kind {
    SQL_END,
    /* Leaves. */
    SQL_CONSTANT,
    SQL_PRIORITY,             /* These four are in the order of enum sql_field. */
    SQL_PROPERTY,             /* `value` is its index. */
    SQL_APPLICATION_PROPERTY, /* `value` is its key. */
    SQL_UTC,
    /* Operators. */
    SQL_OR,
    SQL_AND,
    SQL_NOT,
    SQL_EQUAL,
    SQL_UNEQUAL,
    SQL_LESS,
    SQL_AT_MOST,
    SQL_GREATER,
    SQL_AT_LEAST,
    SQL_PLUS,
    SQL_MINUS,
    SQL_TIMES,
    SQL_DIVIDED,
    SQL_REMAINDER,
    SQL_LIKE,
    SQL_IN, /* `right` is the first item of the list. */
    SQL_IS,
    SQL_BETWEEN, /* `right` is the AND, whose operands are the bounds. */
    /* Syntax only. */
    SQL_NULL,
    SQL_ESCAPE,
    SQL_OPEN,
    SQL_CLOSE,
    SQL_COMMA,
};

/* The parser links the tokens into a tree. A prefix operator has only a `right` operand. */
struct sql_token {
    struct operand value;
    const struct sql_token *left, *right;
    const struct sql_token *next_item; /* In the list of an IN. */
    struct like *pattern;              /* Of a LIKE. */
    uint32_t offset;                   /* In the text. */
    uint8_t kind;                      /* enum sql_kind */
    bool is_string;
};

struct sql {
    struct sql_dialect dialect;
    char *text; /* The lexer decodes constants and names in place, and the tokens point to them. */
    struct sql_token *tokens;
    size_t token_count, token_capacity;
    const struct sql_token *root;
};

/* Splits the `size` bytes of sql->text into tokens, of which the last is SQL_END. Returns 0 or ERR_INVALID. */
int sql_tokenize(struct sql *sql, size_t size, struct err *err);

#endif
