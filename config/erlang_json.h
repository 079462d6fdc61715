/* Writes Erlang terms as JSON, as RabbitMQ's Erlang client would understand them. Pure.
 *
 * The functions return false if the term has another form. What they have appended by then is incomplete. */
#ifndef WARREN_CONFIG_ERLANG_JSON_H
#define WARREN_CONFIG_ERLANG_JSON_H

#include "config/erlang.h"

void erlang_json_put_string(struct buf *json, const char *text);

/* A field table, [{Name, Type, Value}, ...], becomes an object. The widths of numbers are not kept. */
bool erlang_json_put_table(struct buf *json, const struct erlang_term *table);

/* A property list becomes members of an object, without its braces. A bare atom stands for {atom, true}, a list is a
 * field table, and the value `undefined` is left out, as are the names in `skipped`, which ends with NULL. Writes a comma
 * first unless `json` ends with a brace. */
bool erlang_json_put_properties(struct buf *json, const struct erlang_term *list, const char *const *skipped);

#endif
