/* Terms of Erlang, as RabbitMQ's advanced.config and rabbitmq.config have them. Pure.
 *
 * Lifetime: erlang_parse() .. erlang_free(). */
#ifndef WARREN_CONFIG_ERLANG_H
#define WARREN_CONFIG_ERLANG_H

#include "base/buf.h"
#include "base/err.h"

enum { ERLANG_NESTING_MAX = 64 };

enum erlang_type {
    ERLANG_ATOM,
    ERLANG_TEXT,   /* "text" and <<"text">> */
    ERLANG_NUMBER, /* 16#ff, $a, 1_000 and 1.0e3 are converted to plain decimal notation. */
    ERLANG_LIST,
    ERLANG_TUPLE,
    ERLANG_MAP,   /* Its items are tuples {Key, Value}. */
    ERLANG_OPAQUE /* Valid, but no setting can use it: a fun, an improper list, or data that is not text. */
};

struct erlang_term {
    enum erlang_type type;
    unsigned line;
    char *text; /* of an atom, a text, a number; else NULL */
    struct erlang_term **items;
    size_t count;
};

/* The one term of a file, which ends with a full stop. NULL: `err` has the line and what was expected there. */
struct erlang_term *erlang_parse(struct slice text, struct err *err);
void erlang_free(struct erlang_term *t); /* NULL is fine */

bool erlang_is(const struct erlang_term *t, const char *atom);
/* {name, value}: the value; else NULL. */
const struct erlang_term *erlang_member(const struct erlang_term *pair, const char **name);

#endif
