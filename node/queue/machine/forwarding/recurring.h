/* A recurring message is a loose delayed message that is never due. Each occurrence is a copy of it. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_RECURRING_H
#define WARREN_NODE_QUEUE_FORWARDING_RECURRING_H

#include "base/map.h"
#include "node/queue/machine/forwarding/forwarding.h"

struct recurring_state {
    struct pending_message **heap; /* by the time of the next occurrence */
    size_t count, capacity;
    struct map_u64 by_serial;
    uint64_t changes;
};

/* Makes a delayed message recur that is in no schedule yet. Copies `rule`. Returns false if that is invalid. */
bool recurring_attach(struct pending_message *d, struct slice rule);
/* These are called when any delayed message enters a schedule, and leaves it. */
void recurring_link(struct queue_machine *m, struct schedule *s, struct pending_message *d);
void recurring_unlink(struct queue_machine *m, struct pending_message *d);
/* Returns NULL unless the message with this serial number recurs. */
struct pending_message *recurring_find(const struct queue_machine *m, uint64_t serial);
/* Returns whether the default exchange has a recurring message for the queue, with an occurrence left. */
bool recurring_awaits_queue(const struct queue_machine *m, struct slice vhost, struct slice queue);
/* Schedules an additional occurrence for now. */
void recurring_send(struct queue_machine *m, const struct pending_message *d);
/* Applies COMMAND_RECUR, which lies in `chunk`. */
void recurring_apply(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects);

#endif
