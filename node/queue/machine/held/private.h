/* The state of the held part. */
#ifndef WARREN_NODE_QUEUE_HELD_PRIVATE_H
#define WARREN_NODE_QUEUE_HELD_PRIVATE_H

#include "node/queue/machine/held/half.h"
#include "node/queue/machine/held/held.h"

struct held_state {
    struct halves halves;
    struct list histories;       /* in the order of their first use */
    uint64_t history_dropped_at; /* the last entry that removed a message from a history; not replicated */
};

/* Applies COMMAND_HISTORY_BIND: sends copies of the history to a new binding. */
void history_bind(struct queue_machine *m, const struct command_history *c, struct effects *effects);

/* These implement core/part.h for the histories. */
void histories_clear(struct queue_machine *m);
void histories_encode(struct queue_machine *m, struct checkpoint *c);
void histories_restore(struct queue_machine *m, struct reader *r);
void histories_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void histories_visit(const struct queue_machine *m, message_visitor *visit, void *arg);
uint64_t histories_discard(struct queue_machine *m, const struct command_discard *c);
void histories_list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg);
void histories_forget(struct queue_machine *m, const struct command_forget *c);

#endif
