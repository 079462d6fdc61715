/* SQL conditions on a message, with the grammar and the three-valued logic of RabbitMQ 4.2 (docs/reference/protocols.md).
 *
 * Pure; any thread. A condition does not change once it is created, and matching allocates nothing. */
#ifndef WARREN_NODE_AMQP10_SQL_H
#define WARREN_NODE_AMQP10_SQL_H

#include "base/sql.h"
#include "node/formats/amqp10/message.h"

/* Copies `text`. Returns NULL, with ERR_INVALID and the position of the mistake in `err`, if it is no valid condition. */
struct sql *sql_create(struct slice text, struct err *err);

/* Returns true if the condition is true, and false if it is false or unknown. `wall_ms` is the value of UTC(). */
bool sql_matches(const struct sql *sql, const struct amqp10_message *message, int64_t wall_ms);

#endif
