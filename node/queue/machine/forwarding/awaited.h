/* The queues for which the default exchange holds delayed messages.
 *
 * The messages may be on disk, where the machine can neither search them nor see the queue of one that is due. So each queue has two
 * upper bounds: the time at which its last message is due, and the number of messages that are not known to have left. It is awaited
 * until either runs out. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_AWAITED_H
#define WARREN_NODE_QUEUE_FORWARDING_AWAITED_H

#include "node/queue/machine/core/core.h"

struct pending_message;

/* Returns the routing key with which the key of a delayed message begins. */
static inline struct slice schedule_key_routing_key(struct slice key)
{
    struct reader r = reader_of(key);
    return reader_bytes(&r, reader_u8(&r));
}

/* Notes the queues that a new delayed message of the default exchange names. Borrows all arguments. */
void awaited_note(struct queue_machine *m, struct slice vhost, const struct stored *content, uint64_t due_ms);
/* Notes that a delayed message of any exchange, which has this routing key, no longer waits. */
void awaited_drop(struct queue_machine *m, const struct pending_message *d, struct slice routing_key);
/* Replies to COMMAND_SCHEDULED. */
void awaited_reply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);

/* These implement the block of core/part.h. */
bool awaited_exist(const struct queue_machine *m);
void awaited_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void awaited_restore(struct queue_machine *m, struct reader *r);

#endif
