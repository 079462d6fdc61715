/* Where a reader of a log begins, as people say it. Pure; any thread. */
#ifndef WARREN_NODE_RULES_LOG_OFFSET_H
#define WARREN_NODE_RULES_LOG_OFFSET_H

#include "node/formats/message/table.h"

/* What x-stream-offset means: first, last, next, an offset, a timestamp, "7D", or ISO 8601; false: nothing. `from` is an enum
 * log_from (node/queue/machine/log_command.h). */
bool log_offset_parse(const struct amqp_value *v, uint8_t *from, uint64_t *value);

#endif
