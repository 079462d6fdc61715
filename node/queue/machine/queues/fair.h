/* Fairness between keys (`fair-key`): within a priority, the values of a header take turns.
 *
 * Messages stay where they are in any other queue. Each slot gets a tag that names its lane, which is the subsequence of
 * one key at one priority. A lane has counts and a bounded list of ranges in which to look for its tag, so it needs no
 * memory for each message.
 *
 * Thread: the machine's. Unless a function says otherwise, `q->fair` must exist and the message must be paged in. */
#ifndef WARREN_NODE_QUEUE_QUEUES_FAIR_H
#define WARREN_NODE_QUEUE_QUEUES_FAIR_H

#include "node/queue/machine/queues/groups.h"
#include "node/queue/machine/queues/queues.h"

/* Follows a change of any queue's settings. If the header is new, the queued messages of each priority form one lane. */
void fair_configure(struct queue_machine *m, struct queue *q);
/* Frees `q->fair`, which may be NULL. */
void fair_close(struct queue *q);

enum fair_event {
    FAIR_DELIVERED, /* A ready message has become unacknowledged. */
    FAIR_SETTLED,   /* It is no longer with a client. One of the next two follows, perhaps after a delay. */
    FAIR_RETURNED,  /* It is ready again. */
    FAIR_REMOVED,   /* A message in any state is about to leave its slot. */
};

/* Tags a message that has just been appended, and whose content is in memory. */
void fair_note_arrival(struct queue *q, uint8_t level, uint64_t number, const struct slot *slot);
/* Counts what has happened to a message. */
void fair_note(struct queue *q, enum fair_event event, uint8_t level, uint64_t number, const struct slot *slot);
/* Call it after all ready messages have been removed. Whole pages may have been dropped without FAIR_REMOVED. */
void fair_note_purge(struct queue *q);

/* Says whether a message of this message group may be delivered now. It may set `*consumer`. */
typedef bool fair_filter(uint64_t group, struct consumer **consumer, void *arg);

/* Finds the message whose turn it is at `choice->level`, among those that `filter` accepts (NULL: all). Returns false if
 * there is none. The turn ends only with FAIR_DELIVERED. */
bool fair_next(struct queue_machine *m, struct queue *q, fair_filter *filter, void *arg, struct group_choice *choice);
/* Finds the oldest message of the lane with the most ready messages, or bytes. The queue must have a ready message.
 * Returns false if this entry has dropped FAIR_DROPS_PER_ENTRY more messages than it has added. */
bool fair_find_victim(struct queue_machine *m, struct queue *q, bool by_bytes, struct group_choice *choice);
/* Asks the processor for a slot that is needed soon. Turns visit the slots in no order. The page may be out or gone. */
void fair_prefetch(const struct queue *q, uint8_t level, uint64_t number);

/* These take any queue, and there are bytes only if it has `fair-key`. Restore the queue's pages first. */
void fair_encode(const struct queue *q, struct buf *b, struct fiber *f);
void fair_digest(const struct queue *q, struct buf *b, struct fiber *f);
void fair_restore(struct queue *q, struct reader *r);
/* Returns false and fills `err` if the lanes disagree with the queue. */
bool fair_check(const struct queue *q, struct err *err);

#endif
