/* The queues for which the default exchange holds delayed messages, each with the time at which its last one is due.
 *
 * The messages themselves may be on disk, where the machine cannot search them. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_AWAITED_H
#define WARREN_NODE_QUEUE_FORWARDING_AWAITED_H

#include "node/queue/machine/core/core.h"

/* Notes the queues that a new delayed message of the default exchange names. Borrows all arguments. */
void awaited_note(struct queue_machine *m, struct slice vhost, const struct stored *content, uint64_t due_ms);
/* Replies to COMMAND_SCHEDULED. */
void awaited_reply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);

/* These implement the block of core/part.h. */
bool awaited_exist(const struct queue_machine *m);
void awaited_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void awaited_restore(struct queue_machine *m, struct reader *r);

#endif
