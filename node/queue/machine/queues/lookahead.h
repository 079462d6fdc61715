/* Bounds the memory and the work of queues that look past the head of their backlog.
 *
 * Message groups read the keys of the messages that they skip without paging them in. But if they, fair keys or selectors
 * deliver a message from the middle of the backlog, its whole page stays in memory until it is acknowledged. One entry
 * does a limited amount of both, and a timer continues (pacing.h). A replica that lacks memory can stop both
 * (lookahead_limit.h).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_LOOKAHEAD_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_LOOKAHEAD_H

#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/usage.h"

/* Walks the ready messages of one priority. Set `level` and `number`, and leave the rest zero. */
struct key_cursor {
    struct level *level;
    uint64_t number, key;
    struct page *copy; /* of the last page that was out, with its slots */
};

/* One attempt to find a message. */
struct lookahead_attempt {
    uint32_t skipped;
    bool is_awaited; /* A client would take a failure to mean that the queue has nothing for it. */
};

/* Moves to the first ready message from `cursor->number` on, and sets `cursor->key` to its message group. Returns false if
 * there is none below `end`. Only a page with a damaged index is paged in. */
bool key_cursor_seek(struct key_cursor *cursor, struct store *store, uint64_t end);
void key_cursor_close(struct key_cursor *cursor);

/* Returns the state of a message without paging it in. */
enum slot_state lookahead_state_of(struct level *l, uint64_t number);
/* Pages in a page that is out, and counts it towards the checkpoint that pages it out again. */
void lookahead_page_in(struct queue_machine *m, struct page *p);
/* Like level_slot(), but uses lookahead_page_in() unless the page is at the head of its priority. */
struct slot *lookahead_slot(struct queue_machine *m, struct level *l, uint64_t number);

/* Returns true, and postpones the queue's deliveries, if the attempt may not look at another message of `l`. */
bool lookahead_must_wait(struct queue_machine *m, struct queue *q, const struct level *l,
                         struct lookahead_attempt *attempt);
/* Returns true, undoes the choice and postpones the queue's deliveries, if they may not keep another page in memory now.
 * A choice without a consumer is a get's. */
bool lookahead_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next);
/* Lets lookahead_bytes() visit the queue if it has a long backlog. */
void lookahead_track(struct queue_machine *m, struct queue *q);
/* These estimate the memory of the queues that a limit of STATE_LOOKAHEAD would stop, in all and for each. */
uint64_t lookahead_bytes(const struct queue_machine *m);
void lookahead_list_owners(const struct queue_machine *m, usage_cb *each, void *arg);

/* Fair keys and selectors look past only a limited number of messages whose groups are busy. Returns true if removing a
 * ready message can therefore uncover another one, so that a delivery attempt must follow. */
static inline bool lookahead_is_limited(const struct queue *q)
{
    return q->groups && (q->fair || q->selections);
}

#endif
