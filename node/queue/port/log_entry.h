/* A message of AMQP 0-9-1 as an entry of a log, and back (docs/internals/formats/run.md). Pure; any thread. */
#ifndef WARREN_NODE_PORT_LOG_ENTRY_H
#define WARREN_NODE_PORT_LOG_ENTRY_H

#include "node/queue/machine/command.h"

/* Appends the entry. If its properties would come back as others they go into `originals`; `place`: of the entry in its
 * batch. */
void log_entry_put(struct buf *entries, struct buf *originals, uint32_t place, const struct content *c);
/* What readers filter by: the header `x-stream-filter-value`; data NULL: it has none. */
struct slice log_entry_value(struct slice properties);

#endif
