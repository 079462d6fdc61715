/* Recurring messages as the leader sees them (docs/internals/decisions/0075-schedules.md). Feature level 16.
 *
 * The machine keeps the time of each message's next occurrence, but neither computes it nor has a timer for it.
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_RECURRING_H
#define WARREN_NODE_QUEUE_RECURRING_H

#include "node/formats/calendar/recurrence.h"
#include "node/queue/machine/command.h"

struct queue_machine;

enum { RECURRING_PER_EXCHANGE_MAX = 10000 /* of clients' messages; replicated behaviour */ };

/* COMMAND_RECUR, from the leader. */
enum recur_op {
    RECUR_PUBLISH = 1, /* Publishes the occurrence at `time_ms`, and continues with `next_ms`. */
    RECUR_SKIP,        /* The same without a message. Both do nothing unless that occurrence is the next one. */
    RECUR_REMOVE,
    RECUR_DEFINE, /* Stores the message of a definition, unless the same version is there. */
};
struct command_recur {
    uint8_t op;
    uint64_t serial, time_ms, next_ms;
    /* RECUR_DEFINE has these instead. */
    struct slice vhost, rule, content;
    uint64_t vhost_id;
};
/* Copies the slices. */
void command_recur_encode(struct chunk_writer *w, const struct command_recur *c);
/* Borrows from `payload`. Returns false if it is invalid. */
bool command_recur_decode(struct slice payload, struct command_recur *c);

/* It borrows from the machine until the next entry. */
struct recurring_message {
    uint64_t serial, owner;
    struct slice vhost, exchange;
    struct recurrence rule;
    uint64_t time_ms;   /* of the next occurrence; RECURRENCE_NEVER if its definition has no more */
    uint64_t published; /* occurrences */
};

/* Calls `each` for the messages whose time is at most `until_ms`, in no order. Returns the earliest time of the others. */
typedef void recurring_message_cb(void *arg, const struct recurring_message *message);
uint64_t queue_machine_visit_recurring(const struct queue_machine *m, uint64_t until_ms, recurring_message_cb *each, void *arg);
/* Returns a number that changes whenever a message is added or gets another time. It is local to this replica. */
uint64_t queue_machine_recurring_changes(const struct queue_machine *m);

#endif
