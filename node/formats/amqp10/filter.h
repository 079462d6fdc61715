/* The filter expressions with which a consumer of a stream selects messages: amqp:properties-filter,
 * amqp:application-properties-filter and amqp:sql-filter (sql.h).
 *
 * Pure; any thread. A filter does not change once it is created, and matching allocates nothing.
 * Source: OASIS AMQP Filter Expressions 1.0, in the subset that RabbitMQ 4.2 implements. */
#ifndef WARREN_NODE_AMQP10_FILTER_H
#define WARREN_NODE_AMQP10_FILTER_H

#include "base/err.h"
#include "node/formats/amqp10/message.h"

enum {
    AMQP10_FILTER_EXPRESSIONS_MAX = 16, /* in one filter set */
    AMQP10_FILTER_FIELDS_MAX = 64,      /* in one property filter */
};

struct amqp10_filter;

/* Returns true if `value`, the value of an entry in a filter set, has the descriptor of one of the three filters. */
bool amqp10_filter_is_expression(const struct amqp10_value *value);

/* Parses the filter expressions in `filter_set`, which is the encoded map of a source, or absent. Other entries, such as
 * stream offsets, are ignored. Copies what it needs. Sets `*filter` to NULL if there is no expression.
 *
 * Returns 0, or ERR_INVALID with a sentence for the client if an expression is invalid or exceeds a bound. */
int amqp10_filter_create(struct slice filter_set, struct amqp10_filter **filter, struct err *err);
void amqp10_filter_destroy(struct amqp10_filter *filter); /* Accepts NULL. */

/* A filter is evaluated in parts, between which the caller can pause. A message must pass each part below the count,
 * which is never 0. `wall_ms` is the value of SQL's UTC(). */
size_t amqp10_filter_part_count(const struct amqp10_filter *filter);
bool amqp10_filter_part_matches(const struct amqp10_filter *filter, size_t part, const struct amqp10_message *message,
                                int64_t wall_ms);

#endif
