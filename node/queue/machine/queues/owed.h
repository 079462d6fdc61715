/* Dead letters that a queue still owes when it is purged, is deleted or loses its dead-letter exchange.
 *
 * Pacing leaves expired messages and the excess of a length limit in their queue (pacing.h). A queue that loses its
 * exchange notes what it owes, and continues to dead-letter that much along its former route. A purge or a deletion hands
 * the pages that may hold such messages to a remnant: a queue that no client or listing sees, but that is stored and
 * repaired like any other. The remnant dead-letters what is owed in the name of its source, discards the rest, and
 * deletes itself.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_OWED_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_OWED_H

#include "node/queue/machine/queues/private.h"

/* Remnants are numbered from here, and no number is used twice. */
#define REMNANT_FIRST_ID (UINT64_C(1) << 62)

struct owed {
    struct queue *queue;
    uint64_t source;                        /* It differs from the queue's ID in a remnant. */
    uint64_t excess_messages, excess_bytes; /* The length limit dead-letters until both are 0. */
    uint64_t expired_ms;                    /* After that, the messages that have expired by this time follow. */
    uint8_t cause;    /* of a remnant: purged, queue deleted, or length limit for refused messages */
    struct list link; /* among the remnants of the source, oldest first */
};

static inline bool queue_is_remnant(const struct queue *q)
{
    return q->owed && q->owed->source != q->id;
}

/* Returns whether removals from the queue can become pending messages. */
static inline bool queue_dead_letters(const struct queue *q)
{
    return q->settings.has_dead_letter_exchange || q->owed;
}

static inline bool owed_has_excess(const struct owed *o)
{
    return o->excess_messages || o->excess_bytes;
}

/* --- owed.c --- */

/* Sets `q->owed` if the queue owes dead letters. Call it while the queue still has its dead-letter exchange. */
void owed_note(struct queue_machine *m, struct queue *q);
/* Call it before the queue gets these settings. */
void owed_configure(struct queue_machine *m, struct queue *q, const struct queue_settings *settings);
/* Counts a message at the head against the excess. Returns false if no excess was left. */
bool owed_take_excess(struct owed *o, uint32_t body_bytes);
/* Dead-letters a message and returns true if it is owed. `q->owed` must exist. */
bool owed_dead_letter(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                      uint8_t reason, struct effects *effects);
/* Returns the time up to which the timer may expire the messages of any queue. */
uint64_t owed_expiry_limit_ms(const struct queue *q);
/* Takes the next step when the timer of a queue with `q->owed` is due. This may free a remnant. */
void owed_continue(struct queue_machine *m, struct queue *q, struct effects *effects);
/* Frees `q->owed`, which may be NULL, without releasing the former route. */
void owed_close(struct queue_machine *m, struct queue *q);
/* Write and read `q->owed`, which may be NULL. Restore the queues in the order of their IDs, after the former routes. */
void owed_encode(const struct queue *q, struct buf *b);
void owed_restore(struct queue_machine *m, struct queue *q, struct reader *r);

/* --- remnant.c --- */

/* If the queue owes dead letters, moves its ready messages to a new remnant or discards them. Returns how many exceed its
 * max-length, and therefore do not count as purged or deleted. */
uint64_t remnant_split_off(struct queue_machine *m, struct queue *q, enum removal_reason cause);
/* Stores a message that reject-publish-dlx has refused, if too many dead letters are pending. Returns whether it has taken
 * over the reference. The message must be in the queue's ledger. */
bool remnant_take_refused(struct queue_machine *m, struct queue *q, struct stored content);
/* Returns the oldest remnant of a queue, which may be deleted, or NULL. Only that one makes progress. */
struct queue *remnant_oldest(const struct queue_machine *m, uint64_t source);
/* Add a remnant to those of its source, and remove it. */
void remnant_link(struct queue_machine *m, struct owed *o);
void remnant_unlink(struct queue_machine *m, struct owed *o);
/* Discards the remaining messages, and frees the remnant. */
void remnant_finish(struct queue_machine *m, struct queue *remnant);

#endif
