/* SQL conditions with three-valued logic, in two dialects: stream filters and JMS selectors.
 *
 * Pure; any thread. A condition does not change once it is parsed, and evaluating it allocates nothing. */
#ifndef WARREN_BASE_SQL_H
#define WARREN_BASE_SQL_H

#include "base/err.h"
#include "base/operand.h"

enum {
    SQL_SIZE_MAX = 16384, /* bytes */
    SQL_TOKENS_MAX = 1000,
    SQL_DEPTH_MAX = 100, /* of parentheses and NOT */
};

struct sql;

struct sql_dialect {
    bool is_jms;
    int (*find_property)(struct slice name); /* Returns the index of a standard property, or -1. */
};

enum sql_field {
    SQL_FIELD_PRIORITY,
    SQL_FIELD_PROPERTY,             /* `key` is its index. */
    SQL_FIELD_APPLICATION_PROPERTY, /* `key` is its name. */
    SQL_FIELD_UTC,
};
/* Returns a field of `message`, or null if it is absent. */
typedef struct operand sql_lookup(const void *message, enum sql_field field, const struct operand *key);

/* Copies `text`. Returns NULL, with ERR_INVALID and the position of the mistake in `err`, if it is no valid condition. */
struct sql *sql_parse(struct slice text, struct sql_dialect dialect, struct err *err);
void sql_destroy(struct sql *sql);

/* Returns true if the condition is true, and false if it is false or unknown. */
bool sql_evaluate(const struct sql *sql, sql_lookup *lookup, const void *message);
/* Also subtracts its steps, of a few nanoseconds each, from `*steps_left`. If that becomes negative, the evaluation has
 * been cut short and its result means nothing. */
bool sql_evaluate_within(const struct sql *sql, sql_lookup *lookup, const void *message, int64_t *steps_left);

/* Estimates how often an evaluation reads through a message's fields, at most. */
unsigned sql_count_passes(const struct sql *sql);

/* Returns true if the whole condition is `property = 'text'`. The text borrows from `sql`. */
bool sql_is_equality(const struct sql *sql, int property, struct slice *text);
/* The same for an application property, whose name it also returns. */
bool sql_is_application_equality(const struct sql *sql, struct slice *name, struct slice *text);

/* Returns true if the condition compares `property` with a string that is `text`, or with `is_prefix` that begins with it.
 * That string can also be an item of IN or the pattern of LIKE. */
bool sql_compares_with(const struct sql *sql, int property, struct slice text, bool is_prefix);

/* Returns true if the condition tests `property` with a LIKE pattern that begins with `prefix`. */
bool sql_has_pattern(const struct sql *sql, int property, struct slice prefix);

#endif
