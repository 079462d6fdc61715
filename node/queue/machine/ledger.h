/* The ledger: how many messages a queue or a Raft group has accepted, and why each of them has left.
 *
 *     accepted = stored + removed
 *
 * holds after every entry, for each queue and for the whole group; machine_check() verifies it. A message that is being
 * forwarded stays in the ledger of its queue until its targets have it. Messages that belong to no queue, such as
 * delayed or retained ones, are only in the group's ledger. The ledger is replicated from feature level 5 on.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_LEDGER_H
#define WARREN_NODE_QUEUE_LEDGER_H

#include <stdbool.h>
#include <stdint.h>

/* The values are stored in manifests and commands. Add new ones at the end. */
enum removal_reason {
    REMOVED_ACKED,
    REMOVED_MOVED,         /* the target of move_messages has it */
    REMOVED_DEAD_LETTERED, /* the queues behind the dead-letter exchange have it */
    REMOVED_FORWARDED,     /* a delayed message, a committed half message or a copy has reached its queues */
    /* From here on the message is discarded: no consumer has acked it, and no other queue has it. */
    REMOVED_REJECTED,
    REMOVED_EXPIRED,
    REMOVED_LENGTH_LIMIT,
    REMOVED_DELIVERY_LIMIT,
    REMOVED_PURGED,
    REMOVED_QUEUE_DELETED,
    REMOVED_DUPLICATE,
    REMOVED_RETENTION,
    REMOVED_UNROUTABLE,       /* a dead letter, delayed message or committed half message matched no queue */
    REMOVED_CYCLE,            /* a dead letter would have circled for ever */
    REMOVED_ROLLED_BACK,      /* a half message was rolled back, or none of its status checks was answered */
    REMOVED_EXCHANGE_DELETED, /* the exchange or vhost that held a delayed or half message was deleted */
    REMOVED_DAMAGED,          /* an operator gave it up (discard.h); from feature level 7 on */
    /* This is no discard: a retained message, a will, or a copy for a history or a replay is no longer kept, or
     * compaction has removed a stream's message. */
    REMOVED_SUPERSEDED,
    /* Nor are these: a delayed message was withdrawn, or a later one has taken its key. From feature level 16 on. */
    REMOVED_CANCELLED,
    REMOVED_REPLACED,
    REMOVAL_REASONS
};

struct ledger_counts { /* nothing but uint64_t: these are added up as arrays */
    uint64_t accepted;
    uint64_t removed[REMOVAL_REASONS];
};

/* Returns the name that the API and the metrics use for `reason`, such as "length_limit". */
const char *removal_reason_name(enum removal_reason reason);

/* Returns true if a message that leaves for this reason was neither acked nor passed on. */
static inline bool removal_discards(enum removal_reason reason)
{
    return reason >= REMOVED_REJECTED && reason < REMOVED_SUPERSEDED;
}

struct queue;
struct queue_machine;

/* For the machine itself: every message enters through ledger_accept() and leaves through ledger_remove(). `q` is NULL
 * for messages that belong to no queue. */
void ledger_accept(struct queue_machine *m, struct queue *q, uint64_t count);
void ledger_remove(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count);
/* Returns the number of messages that have left for any reason. */
uint64_t ledger_counts_removed(const struct ledger_counts *ledger);

#endif
