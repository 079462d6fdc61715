/* An upper bound for the size of a Raft group's large messages, so that the node can keep the disk space to forward one.
 *
 * The manifest has it, but replicas need not agree on it. */
#ifndef WARREN_NODE_QUEUE_CORE_LARGEST_H
#define WARREN_NODE_QUEUE_CORE_LARGEST_H

#include "node/queue/machine/core/core.h"

/* Notes a message that a queue or an exchange has accepted. */
static inline void largest_note(struct queue_machine *m, uint32_t bytes)
{
    if (bytes > m->largest_message) m->largest_message = bytes;
}

/* Lowers the bound to what one segment and the unsaved messages can hold. Call it after a durable checkpoint or a restore. */
void largest_lower(struct queue_machine *m);

/* These implement struct state_block. */
bool largest_exists(const struct queue_machine *m);
void largest_encode(struct queue_machine *m, struct checkpoint *c);
void largest_restore(struct queue_machine *m, struct reader *r);
void largest_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);

#endif
