/* Consumers with selectors. Those of a queue that have the same text share a selection, which remembers the numbers of a
 * bounded window of matching messages. Messages that do not match cost it nothing.
 *
 * A message is tested when it arrives, while every replica has it in memory. Older messages, and those that arrive while
 * the window is full, form a gap that the leader searches (selector_scan.h). Nothing behind a gap is delivered. A match is
 * remembered until its message leaves the queue, so a requeue needs no search.
 *
 * Thread: the machine's. Unless a function says otherwise, `q->selections` must exist. */
#ifndef WARREN_NODE_QUEUE_QUEUES_SELECTION_H
#define WARREN_NODE_QUEUE_QUEUES_SELECTION_H

#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/selector_scan.h"

enum {
    SELECTION_MATCHES_MAX = 4096, /* waiting matches of one priority; a scan can exceed it by its own size */
    SELECTION_LOOKAHEAD = 256,    /* matches that are passed over because others hold their message groups */
};

/* Each arrival and delivery can visit all of a queue's consumers that have selectors. Replicas must agree on this. */
enum { SELECTION_CONSUMERS_MAX = 4096 };

/* Limits on selector_work() for arrivals. Each message has an allowance, and the messages of an entry share a reserve.
 * Scans do the rest, between which the shard serves others. */
enum { SELECTION_MESSAGE_WORK = 1024, SELECTION_BYTE_WORK = 4, SELECTION_ENTRY_WORK = 1 << 21 };

/* A selection is behind from the first arrival that these limits leave untested until it wants no more scans. Its consumers
 * might have received such a message at once, so the queue's TTLs and drop-head limits allow this much more meanwhile. */
enum { SELECTION_GRACE_MS = 10000, SELECTION_GRACE_MESSAGES = 65536, SELECTION_GRACE_BYTES = 64 << 20 };

/* The matches of one priority. All but `capacity` is replicated state. */
struct matches {
    uint64_t *numbers; /* They rise. None is in the gap, and some messages may be gone. */
    size_t count, capacity;
    size_t first;          /* No earlier one is ready. */
    size_t kept;           /* `count` after those that are gone were last removed */
    uint64_t gap, gap_end; /* They are equal if there is no gap. */
    bool wants_scan;
};

struct selection {
    struct list link;      /* selections.all */
    struct list scan_link; /* queues_state.scans, if a priority wants a scan; the order is not replicated */
    struct queue *queue;
    struct selector *selector;
    struct slice text; /* owned */
    uint32_t consumers;
    unsigned level_count;
    struct matches *levels;
    bool is_behind;
    bool delivers_late; /* It is behind, and the result of a scan is being applied. */
};

struct selections {
    struct list all; /* oldest first */
    struct map_str by_text;
    uint32_t consumers;
    uint32_t behind; /* selections */
    unsigned scans;  /* that this node has begun; not replicated */
    bool is_idle;    /* It is certain that `first` equals `count` everywhere. This only saves time. */
};

/* Finds or creates a selection in any queue, which a consumer must then join. Returns NULL if the text is invalid. */
struct selection *selection_open(struct queue *q, struct slice text);
void selection_join(struct selection *s, struct consumer *c);
/* Joins a new consumer. If it is the first one, the messages that the queue already has become the gap. */
void selection_start(struct queue_machine *m, struct selection *s, struct consumer *c);
/* The last consumer frees the selection, and the last selection frees `q->selections`. */
void selection_leave(struct consumer *c);
/* Returns true if the consumer has a selector that waits for a scan. */
bool selection_is_searching(const struct consumer *c);

/* Changes `s->is_behind`. When the queue's last selection has caught up, the removals that have waited are scheduled. */
void selection_set_behind(struct queue_machine *m, struct selection *s, bool is_behind);

/* Takes any queue. */
static inline bool selections_are_behind(const struct queue *q)
{
    return q->selections && q->selections->behind;
}

/* Returns true if an expired message is still delivered, because a slow selector has only just found it. */
static inline bool selection_excuses_expiry(const struct group_choice *next, uint64_t now_ms)
{
    const struct selection *s = next->consumer->selection;
    return s && s->delivers_late && now_ms - next->slot->expires_ms < SELECTION_GRACE_MS;
}

/* Returns the matches of a priority. The pointer is valid until the next call. */
struct matches *selection_level(struct selection *s, uint8_t level);
/* Returns true if the message is a known match, or lies in the gap. */
bool selection_covers(const struct selection *s, uint8_t level, uint64_t number);
/* Asks for a scan if the priority has a gap and room for more matches. */
void selection_request_scan(struct queue_machine *m, struct selection *s, struct matches *matches);
/* Records `count` rising numbers. No known match may lie between them. */
void selection_add(struct selection *s, uint8_t level, const uint64_t *numbers, size_t count);

/* Tests a message that has just been appended. */
void selections_note_arrival(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number,
                             const struct slot *slot);
/* Call it when a message is ready again. */
void selections_note_return(struct queue *q, uint8_t level, uint64_t number);
/* Finds the next delivery to any consumer of a queue whose gate is open. The caller must deliver or remove the message. */
bool selections_next(struct queue_machine *m, struct queue *q, struct group_choice *next);

/* groups.c: returns whether the message group `key` is free, or held by this consumer. */
bool groups_allow(const struct consumer *c, uint64_t key);

/* Applies COMMAND_SELECT. */
void selections_apply(struct queue_machine *m, const struct command *command, struct effects *effects);

/* These implement core/part.h for all queues. */
bool selections_exist(const struct queue_machine *m);
void selections_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void selections_restore(struct queue_machine *m, struct reader *r);
/* Takes any queue. Returns false and fills `err` if an invariant is broken. */
bool selections_check(const struct queue *q, struct err *err);
/* Returns true if a consumer with room has been left without a delivery or a scan. The queue's gate must be open. */
bool selections_missed_delivery(const struct queue *q);

#endif
